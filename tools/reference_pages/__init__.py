"""The generators behind tools/reference.py: one module for each page, and the modules that they share."""
