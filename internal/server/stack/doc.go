// Package stack connects the services that are built on a broker, and runs their background work.
// It is the only place that creates them, so every kind of process gets the same wiring.
package stack
