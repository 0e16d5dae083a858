// Package textfile opens line-based configuration files, and removes the differences between editors from them.
// Token files, PEM files and list-valued settings pass through it. The rows that users append do not.
package textfile
