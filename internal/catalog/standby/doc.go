// Package standby deals with the catalog's synchronous standby. Acknowledged keeps a process from
// seeing commits that the standby lacks. Probe reports whether the standby is missing; it only reads,
// needs no special privileges, and works while commits hang.
package standby
