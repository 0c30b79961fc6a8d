"""The folders of releases, and the means to run and call a program."""
