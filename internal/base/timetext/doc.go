// Package timetext parses the times and durations that people type and that log files contain.
// Flags, query parameters and event fields all use it, so they accept the same forms. Errors
// describe the valid forms and leave it to the caller to quote the input.
package timetext
