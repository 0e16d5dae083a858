// Package lostrows tells which slots may hold rows that a rebuild did not find. Auditors keep those
// slots, and fsck does not call them leaked.
package lostrows
