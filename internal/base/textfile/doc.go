// Package textfile is the one place that turns bytes into text. NewReader applies a byte order mark,
// for configuration and rows alike; it guesses no encoding. Decode also removes the other differences
// between editors from configuration, such as settings, token files and PEM files.
package textfile
