//go:build !linux

package localtier

// lockID is empty here, so a writer that restarts at a new address waits for its old heartbeat to age.
func lockID(Options) string { return "" }
