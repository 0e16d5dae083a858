// Package timeout runs a call with a time limit.
package timeout
