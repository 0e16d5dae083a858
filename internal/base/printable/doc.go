// Package printable escapes text for display. Names of streams, consumers and producers may contain
// any UTF-8, including characters that a terminal would execute or that would break a table.
package printable
