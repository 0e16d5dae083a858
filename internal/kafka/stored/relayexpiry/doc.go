// Package relayexpiry decides when the auditor lists relay objects, and which of them it deletes.
//
// The catalog does not record whether writers relay, and every listing costs money. A bucket is
// therefore listed only for one of these reasons:
//
//   - The previous listing failed, or left objects behind.
//   - A Kafka listener has a zone, and slots were published since the previous check. A new auditor
//     assumes that they were.
//   - The daily sweep saw relay objects.
//
// Auditors do not coordinate. Keys are never reused, so deleting one twice is harmless.
// The tests are in package auditor, where they run together with its safety checks.
package relayexpiry
