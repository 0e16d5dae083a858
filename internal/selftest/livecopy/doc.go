// Package livecopy copies the directory of a running writer, to stand in for what a crash leaves on its disk.
package livecopy
