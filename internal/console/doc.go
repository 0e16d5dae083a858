// Package console serves the read-only web console. The files in static are plain ES modules
// that call the public HTTP API; app.js is the entry point.
package console
