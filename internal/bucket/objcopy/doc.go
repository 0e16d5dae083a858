// Package objcopy copies objects between stores for backups, restores and bucket moves.
//
// A copy has the bytes and metadata of one version of its source. It is created once, and only after
// every check has passed. Copies run in parallel within one memory budget.
//
// Search finds the objects that a store omits from its listings, which a copy would otherwise lack.
package objcopy
