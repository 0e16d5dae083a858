//go:build unix

package cli

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/segment"
)

// firstWithTransactions also introduced packed batches, cleaned topics and paged group offsets.
// They raise the format level, so they have a third data set.
const firstWithTransactions = "3d20cae4"

const (
	packedTopic     = "events"
	cleanedTopic    = "prices"
	ledgerTopic     = "ledger" // has the transactions
	wideTopic       = "wide"
	widePartitions  = 34
	openTransaction = "still-open"
)

// pagedOffsets are the group's offsets in wideTopic, by partition. They take two pages.
var pagedOffsets = map[int32]int64{0: 1, 31: 2, 32: 3, 33: 4}

// recordedLedger is what the release acknowledged in the data set of writeLedger.
type recordedLedger struct {
	Records   []ledgerRecord
	Published int   // how many of the records precede the last flush
	Producer  int64 // of the open transaction
	Epoch     int16
	Killed    time.Time
}

func (l *recordedLedger) add(r *kgo.Record, fate recordFate) {
	l.Records = append(l.Records, ledgerRecord{Topic: r.Topic, Offset: r.Offset, Time: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value, Fate: fate})
}

type ledgerRecord struct {
	Topic        string
	Offset, Time int64
	Key, Value   []byte
	Fate         recordFate
}

// recordFate decides which readers get a record.
type recordFate string

const (
	fateLive     recordFate = "live"
	fateCleaned  recordFate = "cleaned"
	fateAborted  recordFate = "aborted"
	fateOpen     recordFate = "open"
	fateBlocked  recordFate = "blocked"  // by the open transaction
	fateUncopied recordFate = "uncopied" // only the source of an import has it
)

func firstPartition(name string) string { return "topics/" + name + "/0" }

// TestReleasedLedger is TestReleasedData for the data set of writeLedger.
func TestReleasedLedger(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	all := releases(t)
	for _, release := range all[slices.Index(all, firstWithTransactions):] {
		for _, engine := range []string{"sqlite", "postgres"} {
			t.Run(release+"/"+engine, func(t *testing.T) {
				t.Parallel()
				path := archivePath(release, engine+"-ledger")
				if *releasedBinary != "" && release == all[len(all)-1] {
					writeLedger(t, path, engine)
				}
				for name, check := range map[string]func(*dataSet, *testing.T){
					"restart": (*dataSet).restartLedger, "late takeover": (*dataSet).takeOverLedger,
					"rebuild": (*dataSet).rebuildLedger, "lost catalog": (*dataSet).recoverLedger,
				} {
					t.Run(name, func(t *testing.T) {
						t.Parallel()
						d := openArchive(t, path, engine)
						check(d, t)
						d.checkConsistent(t)
						d.checkLevel(t, firstWithErasures)
					})
				}
			})
		}
	}
}

// restartLedger finds the transaction still open, and commits it.
func (d *dataSet) restartLedger(t *testing.T) {
	d.checkLedgerContents(t)
	d.recordThisServer(t)
	d.ageTransactions(t, 0)
	w := d.serveLedger(t, filepath.Join(d.dir, "writer"), "--shards", "auto")
	cli(t, "", d.args("transactions", "list")...).want(t, exitOK, openTransaction)
	w.wantFetched(ledgerTopic, kgo.ReadUncommitted(), fateLive, fateAborted, fateOpen, fateBlocked)
	w.wantCommitted(fateLive)
	// In a new database session, a commit waits until the earlier rows are published.
	recordedCall{Method: "POST", Path: "/v1/flush"}.send(t, w.url)
	stopOnError(t, w.commitOpen())
	w.wantCommitted(fateLive, fateOpen, fateBlocked)
	w.end(t)

	// Everything now comes from objects and state that this version saved.
	cli(t, "", with(d.settleArgs(), keepDeletedRows...)...).want(t, exitOK)
	d.serveLedger(t, t.TempDir()).wantCommitted(fateLive, fateOpen, fateBlocked)
}

// takeOverLedger starts after the open transaction has timed out, and the other IDs have expired.
func (d *dataSet) takeOverLedger(t *testing.T) {
	d.ageTransactions(t, 365*24*time.Hour)
	d.shiftTransactionTimes(t, `"deadline":"`, -txn.MaxTimeout) // from 0.5.0, an outage does not count towards a timeout
	d.serveLedger(t, t.TempDir(), "--steal").wantOpenAborted()
}

// rebuildLedger has the previous catalog, with its mirrored rows and commits.
func (d *dataSet) rebuildLedger(t *testing.T) {
	d.ageTransactions(t, 0)
	d.rebuildUndoingOpen(t)
	d.serveLedger(t, t.TempDir()).wantOpenAborted()
}

// recoverLedger has only the bucket. Mirrored rows are lost with the catalog, and so is every trace
// of the open transaction.
func (d *dataSet) recoverLedger(t *testing.T) {
	d.useEmptyCatalog(t)
	if d.mirrors() {
		d.Ledger.Records = d.Ledger.Records[:d.Ledger.Published]
		d.rebuild(t)
	} else {
		d.rebuildUndoingOpen(t)
	}
	d.serveLedger(t, t.TempDir()).wantOpenAborted()
}

// rebuildUndoingOpen requires the rebuild to report one transaction as undone, and no rows as missing.
func (d *dataSet) rebuildUndoingOpen(t *testing.T) {
	t.Helper()
	r := cli(t, "", d.args("rebuild", "--yes", "--assume-stopped", "--json")...)
	r.want(t, exitDamage)
	var report node.Rebuilt
	stopOnError(t, json.Unmarshal([]byte(r.out), &report))
	if len(report.InDoubt) != 1 || report.Incomplete() || report.ExpiryHeld {
		t.Errorf("rebuild: %s", r.out)
	}
}

func (d *dataSet) nodeConfig() node.Config {
	return node.Config{Catalog: d.catalog, MaxConns: 2, Stores: []string{"standard=file://" + filepath.Join(d.dir, "bucket")}}
}

// withNode leaves the format level as it is.
func (d *dataSet) withNode(t *testing.T, use func(*node.Node)) {
	t.Helper()
	cfg := d.nodeConfig()
	cfg.KeepLevel = true
	n, err := node.Open(t.Context(), cfg, node.ModeWrite)
	stopOnError(t, err)
	defer func() { stopOnError(t, n.Close()) }()
	use(n)
}

func (d *dataSet) formatLevel(t *testing.T) (level formatlevel.Level) {
	t.Helper()
	d.withNode(t, func(n *node.Node) {
		var err error
		level, err = formatlevel.Read(t.Context(), n.Catalog)
		stopOnError(t, err)
	})
	return level
}

// ageTransactions moves the times in the records of transactions, as if the release had been killed
// so long ago. A timeout is at most an hour, so no stored transaction could otherwise still be open.
func (d *dataSet) ageTransactions(t *testing.T, age time.Duration) {
	d.shiftTransactionTimes(t, "", time.Since(d.Ledger.Killed)-age)
}

// shiftTransactionTimes moves the times that follow a prefix.
func (d *dataSet) shiftTransactionTimes(t *testing.T, prefix string, shift time.Duration) {
	d.editTransactions(t, regexp.QuoteMeta(prefix)+`2\d{3}-\d\d-\d\dT[^"]+`, func(text []byte) []byte {
		var at time.Time
		stopOnError(t, at.UnmarshalText(text[len(prefix):]))
		return at.Add(shift).AppendFormat([]byte(prefix), time.RFC3339Nano)
	})
}

// recordThisServer makes the release's database server an earlier run of this one. A dump in a server
// with another system identifier counts as a restore, which fences the producers of open transactions.
func (d *dataSet) recordThisServer(t *testing.T) {
	var server lostcommits.Server
	d.withNode(t, func(n *node.Node) {
		var err error
		server, err = lostcommits.Current(t.Context(), n.Catalog)
		stopOnError(t, err)
	})
	d.editTransactions(t, `"timeline":"\d+/[^"]*"`, func([]byte) []byte {
		return fmt.Appendf(nil, `"timeline":%q`, server.Timeline)
	})
}

// editTransactions replaces the matches of a pattern in the records of transactions.
// It edits the text, because decoding and encoding would replace the release's format with today's.
func (d *dataSet) editTransactions(t *testing.T, pattern string, replace func([]byte) []byte) {
	matches := regexp.MustCompile(pattern)
	d.withNode(t, func(n *node.Node) {
		records, err := catalog.AllState(t.Context(), n.Catalog, statetable.Transactions)
		stopOnError(t, err)
		var changes []catalog.StateChange
		for _, r := range records {
			changes = append(changes, catalog.StateChange{Key: r.Key, Value: matches.ReplaceAllFunc(r.Value, replace), Expect: r.Version})
		}
		_, err = n.Catalog.UpdateState(t.Context(), changes...)
		stopOnError(t, err)
	})
}

// checkLedgerContents fails if the data set lacks a stored form that readers cannot tell from the plain one.
func (d *dataSet) checkLedgerContents(t *testing.T) {
	var pages []catalog.StateRecord
	d.withNode(t, func(n *node.Node) {
		records, err := catalog.AllState(t.Context(), n.Catalog, topic.CommitKeys)
		stopOnError(t, err)
		pages = slices.DeleteFunc(records, func(r catalog.StateRecord) bool { return !topic.IsCommitPage(r.Key) })
	})
	slots, compacted := d.codecsIn(t, segment.SegPrefix), d.codecsIn(t, segment.ObjPrefix, segment.PackPrefix)
	for feature, present := range map[string]bool{
		"packed batch in a slot":  slots[2] || slots[3],
		"compacted, packed batch": compacted[2] || compacted[3],
		"cleaned chunk":           compacted[4] || compacted[5],
		"two pages of offsets":    len(pages) == 2,
	} {
		if !present {
			t.Errorf("the data set has no %s", feature)
		}
	}
	if d.mirrors() {
		unpublished := len(d.Ledger.Records) - d.Ledger.Published
		cli(t, "", d.args("mirror", "status", "--json")...).want(t, exitOK, fmt.Sprintf(`"rows": %d,`, unpublished))
	}
}

// codecsIn returns the codecs of the chunks under some prefixes. docs/internals/formats.md lists them.
func (d *dataSet) codecsIn(t *testing.T, prefixes ...string) map[segment.Codec]bool {
	codecs := map[segment.Codec]bool{}
	for _, object := range d.objectsIn(t, prefixes...) {
		footer, _, err := segment.OpenTail(object, int64(len(object)))
		stopOnError(t, err)
		for _, c := range footer.Chunks {
			codecs[c.Codec] = true
		}
	}
	return codecs
}

// objectsIn returns the objects under each prefix, in the order of their keys.
func (d *dataSet) objectsIn(t *testing.T, prefixes ...string) (objects [][]byte) {
	d.withNode(t, func(n *node.Node) {
		store := n.Classes[string(segment.ClassStandard)].First()
		for _, prefix := range prefixes {
			for info, err := range store.List(t.Context(), prefix, "") {
				stopOnError(t, err)
				object, _, err := store.ReadAll(t.Context(), info.Key, info.Size)
				stopOnError(t, err)
				objects = append(objects, object)
			}
		}
	})
	return objects
}
