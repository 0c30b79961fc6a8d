"""Records the formats of a program as the folder of a new release."""
