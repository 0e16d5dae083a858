package catalogrows

import (
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// Kind is a table's name, optionally followed by a space and a part of the table.
// The parts of the state table are key prefixes, except for the two kinds of void records.
type Kind string

const (
	burnedIntents Kind = "intent burned"
	lateChecks    Kind = "marker burned"
	trimmedSlots  Kind = "slot trimmed"
	voidRanges    Kind = "state void-range"
	voidAborts    Kind = "state void-abort"
)

var history = map[Kind]bound{
	burnedIntents:              burnDelay{},
	lateChecks:                 burnDelay{},
	"state txn/aborts/":        cleaningRounds{},
	"state txn/hidden/":        cleaningRounds{},
	"audit":                    atMost(streambatch.MaxEvents()),
	"state volumes/":           atMost(256),
	"state erasure/receipts/":  atMost(4 * erasure.KeptReceipts),
	"state erasure/repeats/":   atMost(4 * erasure.KeptReceipts),
	"state erasure/coverage/":  atMost(4 * erasure.KeptReceipts),
	"state erasure/uncertain/": atMost(4 * erasure.KeptReceipts),
	"state erasure/rows/":      erasedPages{},
	"state erasure/searches/":  atMost(erasure.MaxSearchKeys),
	trimmedSlots:               mergedSlots{},
	"term":                     per{1, acquisition},
	"topology":                 per{1, epoch},
	"chain":                    per{1, chain},
	"mirror_gate":              per{1, chain},
	"marker sweep":             per{1, chain},
	"state arrivals/":          per{1, chain},
	"state clean/":             per{1, chain},
	"state expiry/":            per{1, chain},
	voidRanges:                 per{txn.Lanes, databaseStart},
	voidAborts:                 per{1, interruptedTransaction},
}

// batched has the live kinds that rise and fall with uploads, compaction and expiry.
var batched = []Kind{"ref", "object", "slot", "mirror", "marker settle", "marker reap-check", "marker dead-bytes", "marker teardown"}

// steady has the other live kinds.
var steady = []Kind{
	"stream", "intent", "lease", "auditor", "settings", "goose_db_version", "mirror_key", "mirror_drain",
	"marker pack-merge", "marker tail-fill", "marker gc", "marker trim-check", "marker orphan", "marker reclaim",
	"marker purge", "marker bucket-sweep", "state auditors/",
	"state cleaned/", "state cursors/", "state deleted/", "state drain/", "state workers/", "state forgotten/", "state generation",
	"state journal/", "state idle/", "state kafka/", "state kept/", "state local/", "state members/", "state purge/", "state rebuild/",
	"state erasure/head", "state erasure/pending/", "state erasure/targets/",
	"state retention/", "state session", "state stalls/", "state stranded/", "state witness", "state writers/",
	"state txn/cut/", "state txn/ids/", "state txn/lost/", "state txn/owners/", "state txn/pending/", "state txn/series/",
}

// LiveKinds returns the kinds that must stay level under a steady load.
func LiveKinds() []Kind { return slices.Concat(batched, steady) }

// Noise is by how many rows the median of a live kind may rise in the soak without a leak.
func (k Kind) Noise() int64 {
	if slices.Contains(batched, k) {
		return 100
	}
	return 20
}

func (k Kind) known() bool {
	return history[k] != nil || slices.Contains(batched, k) || slices.Contains(steady, k)
}

// stateKind returns the kind of a state record that is not void.
func stateKind(key string) Kind {
	name := "state " + key
	for _, k := range steady {
		if strings.HasPrefix(name, string(k)) {
			return k
		}
	}
	for k := range history {
		if strings.HasPrefix(name, string(k)) {
			return k
		}
	}
	family, _, _ := strings.Cut(name, "/")
	return Kind(family + "/")
}
