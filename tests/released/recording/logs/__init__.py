"""Records a killed cluster and its backup, whose Raft logs have every kind of command."""
