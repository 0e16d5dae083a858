package exportsource

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/segment"
)

// owns reports whether the query's part exports a stream's rows in an epoch with so many shards.
func (q Query) owns(stream string, shards uint32) bool {
	return q.Parts <= 1 || q.partOf(stream, shards) == q.Part
}

// partOf uses nothing that changes over time, so parts agree without sharing any state. Checkpoints
// depend on its results, so they must never change.
//
// It does not divide a stream by sequence number. A compacted chunk can span any range of them, and
// every part with a row in the chunk would download all of it.
func (q Query) partOf(stream string, shards uint32) int {
	name, parts := strings.TrimPrefix(stream, q.Prefix), uint64(q.Parts)
	if q.Topic != "" { // partitions are often too few to spread evenly over the shards
		leadingDigits, _ := strconv.Atoi(name[:min(len(name), groupDigits)])
		return 1 + int(uint64(leadingDigits)%parts)
	}
	// Each shard has one slice per part. A part takes consecutive slices, so it reads few shards.
	slice := uint64(segment.ShardOf(stream, shards))*parts + nameGroup(name)%parts
	return 1 + int(slice/uint64(shards))
}

// groupDigits is how many leading digits of a number select its group.
const groupDigits = 2

// firstNumber matches the start of a UUID, of another hexadecimal ID, or of a decimal number from 10 on.
var firstNumber = regexp.MustCompile(`\b[0-9a-f]{8}-[0-9a-f]{4}-|\b[1-9a-f][0-9a-f]{7}|[1-9][0-9]`)

// nameGroup hashes a name up to the leading digits of its first number, so that web-1200 to web-1399
// are one group, and web-1400 is in the next. Objects are sorted by name, so one GET reads a group.
func nameGroup(name string) uint64 {
	match := firstNumber.FindStringIndex(name)
	if match == nil {
		return xxhash.Sum64String(name) >> 32 // the low bits select the shard
	}
	start, base := match[0], 10
	if match[1]-start > groupDigits {
		base = 16
	}
	leadingDigits, _ := strconv.ParseUint(name[start:start+groupDigits], base, 64) // the pattern matched digits
	return xxhash.Sum64String(name[:start])>>32 + leadingDigits/2
}
