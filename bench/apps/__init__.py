"""The modules of bench/applications."""
