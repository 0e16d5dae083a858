// Package holes helps to read rows that are not published yet, among which an import can leave holes.
// Readers of the writer's disk and of the mirror use it to treat those as a read of the bucket treats gaps.
package holes
