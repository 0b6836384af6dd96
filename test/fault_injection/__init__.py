"""The modules of test/faults; see README.md."""
