// Package minack stores a deployment's minimum acknowledgement level.
//
// The level is in two state records. One is journaled, and survives a rebuild. Writers receive the
// other with each poll of the witness, and raise every append to it. Neither exists for Local.
package minack
