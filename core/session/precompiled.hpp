#pragma once
// Headers that most files of the session include, compiled once.
#include "core/runtime/control/precompiled.hpp"
#include "core/session/parts/session_state.hpp"
