// Package staged lets a caller delay the last step of a put to a directory bucket. The object's
// file is written and synced first, and gets its name once the caller's condition holds.
//
// Other drivers ignore the condition. The caller must know that its driver is a directory.
package staged
