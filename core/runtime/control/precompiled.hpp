#pragma once
// Headers that most files of core, ha and admin include, compiled once.
#include "core/base/precompiled.hpp"

#include <boost/asio.hpp>

#include <atomic>
#include <chrono>
#include <deque>
