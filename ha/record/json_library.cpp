// Boost.JSON's own code, which Debian has as headers.

#include <boost/json/src.hpp>
