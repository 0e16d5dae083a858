// Package failovertest sweeps a database failover over every catalog call of a piece of work.
// The failover either loses the work's latest commit or, like a restart, loses nothing.
package failovertest
