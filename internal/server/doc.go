// Package server assembles a running process from a node and a broker. Writer keeps a writer on the
// open epoch and lists its background tasks, for the commands and the embedded library alike. HTTP
// serves requests beside those tasks and stops them in order, within the time that a Shutdown allows.
//
// It reads no flags. Its subfolders have the parts around a server, such as settings, access and telemetry.
package server
