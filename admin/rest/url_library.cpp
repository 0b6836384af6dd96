// The implementation of Boost.URL, which Debian ships as headers.

#include <boost/url/src.hpp>
