// Package lastupload registers, for a forced delete, what an owner uploaded just before it stopped.
// Whoever did so later could not tell without that owner's disk that the rows preceded the delete.
package lastupload
