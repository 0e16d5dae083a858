// Package tuning makes the Go runtime of a test binary use more memory and less CPU time.
// Unlike environment variables, it leaves child processes on their defaults.
package tuning
