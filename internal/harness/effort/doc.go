// Package effort tells a test whether to run its longest variant. CI runs a smaller one that
// makes the same kinds of checks, and make release-check runs the longest.
package effort
