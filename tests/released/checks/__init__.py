"""The checks of a program against a release. Each yields its faults as texts."""
