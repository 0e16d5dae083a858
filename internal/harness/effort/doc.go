// Package effort tells a test how much to run. CI leaves some tests to a part of make release-check,
// and runs smaller variants of others that make the same kinds of checks.
package effort
