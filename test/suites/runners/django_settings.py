"""Settings for Django's runtests.py, with a test runner that writes the results file of compared_suite.py."""

import os
import sys
import time
import unittest

sys.modules["psycopg"] = None  # use psycopg2: Debian 12's psycopg 3 is too old for this Django

DATABASES = {alias: {"ENGINE": "django.db.backends.postgresql", "NAME": f"django_{alias}", "USER": "postgres",
                     "HOST": "127.0.0.1", "PORT": os.environ["SUITE_PORT"]} for alias in ("default", "other")}
SECRET_KEY = "only for tests"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
TEST_RUNNER = f"{__name__}.Runner"


class Result(unittest.TextTestResult):
    _last = time.monotonic()

    def _record(self, outcome: str, test, error=None) -> None:
        seconds, self._last = time.monotonic() - self._last, time.monotonic()
        reason = " ".join(repr(error[1]).split()) if error else ""
        with open(os.environ["SUITE_RESULTS"], "a") as file:
            print(outcome, test.id(), f"{seconds:.3f}", reason, sep="\t", file=file)

    def addSuccess(self, test):
        super().addSuccess(test)
        self._record("passed", test)

    def addFailure(self, test, err):
        super().addFailure(test, err)
        self._record("failed", test, err)

    def addError(self, test, err):
        super().addError(test, err)
        self._record("failed", test, err)

    def addSubTest(self, test, subtest, err):
        super().addSubTest(test, subtest, err)
        if err:
            self._record("failed", test, err)


def __getattr__(name: str):
    """Django's runner can be imported only after the settings."""
    if name != "Runner":
        raise AttributeError(name)
    from django.test.runner import DiscoverRunner

    class Runner(DiscoverRunner):
        def get_resultclass(self):
            return Result

        def suite_result(self, suite, result, **kwargs):
            return 0  # the exit status only tells whether the databases were created and dropped

    return Runner
