// Package rowformat converts between rows and the formats of files and request bodies, for the
// command line and the HTTP API alike. A Splitter cuts input into records, a Decoder turns each
// record into a row, and Format.Render prepares a payload for output. A Matcher tests rows by
// their content, and a Filter selects those of a read with one.
//
// Input is never changed silently: text that cannot be decoded exactly is an error.
package rowformat
