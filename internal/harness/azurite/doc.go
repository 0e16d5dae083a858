// Package azurite runs Microsoft's emulator of Azure Blob Storage for tests: on loopback, in memory
// and without telemetry. It needs Node.js, and installs the version pinned in tools/azurite.
package azurite
