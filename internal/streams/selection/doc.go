// Package selection limits a shard scan to some streams. A prefix read passes its selection in
// coldload.Bounds, so that the scan downloads no other stream's chunks.
package selection
