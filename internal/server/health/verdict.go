package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/retries"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// alarmWindow is how long an alarm affects the verdict, unless its object is repaired.
const alarmWindow = 24 * time.Hour

// checkReadiness follows a readiness error, which itself says whether any action is needed.
const checkReadiness = "To see whether it has recovered, run: strandline ready"

// overdueAfter is the delay at which due work indicates a backlog rather than a burst.
func overdueAfter(duty string) time.Duration {
	if duty == string(catalog.DutySettle) {
		return 24 * time.Hour // due from upload, but waits for --settle-age, which only the auditor knows
	}
	return time.Hour
}

// Problem is one reason why a deployment is not healthy, with the operator's next step.
type Problem struct {
	What string `json:"what"`
	Next string `json:"next"`
}

func (st *Status) problems() []Problem {
	return slices.Concat(st.databaseProblems(), st.incompleteProblems(), st.strandedProblems(), st.forcedProblems(), st.alarmProblems(), st.recoveryProblems(), st.mirrorProblems(), st.memberProblems(), st.absentProblems(), st.ownerProblems(), st.shardProblems(), st.stallProblems(), st.entryProblems(), st.auditorProblems(), st.receiptProblems())
}

func (st *Status) receiptProblems() []Problem {
	if st.Receipts.Overdue == 0 {
		return nil
	}
	return []Problem{{
		fmt.Sprintf("The deadline of %s has passed, so erased or purged rows may still be stored.", printable.Count(st.Receipts.Overdue, "pending receipt")),
		"Make sure that an auditor is running. For the reasons, run: strandline receipts ls --state pending, and then strandline receipts show ID",
	}}
}

// Verdict is the first paragraph of status.
func (st *Report) Verdict() string {
	problems := st.Problems
	if len(problems) == 0 {
		return fmt.Sprintf("Healthy. %s, %s, %s.\n", printable.Count(st.openShards(), "shard"), st.streamsText(), st.uploadText())
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Needs attention: %s.\n", printable.Count(len(problems), "problem"))
	for _, p := range problems {
		fmt.Fprintf(&b, "  - %s\n    %s\n", strings.ReplaceAll(p.What, "\n", "; "), printable.Name(p.Next))
	}
	return b.String()
}

// openShards is the shard count of the open epoch, or 0 if no epoch is open.
func (st *Status) openShards() uint32 {
	for _, e := range st.Epochs {
		if e.State == catalog.TopologyOpen {
			return e.Shards
		}
	}
	return 0
}

// WriterViews indexes the writers' responses. A former owner's response is left out.
func (st *Status) WriterViews() map[segment.Chain]*Shard {
	views := map[segment.Chain]*Shard{}
	for i := range st.Shards {
		s := &st.Shards[i]
		if chain := (segment.Chain{Epoch: s.Epoch, Shard: s.Shard}); views[chain] == nil || views[chain].Term < s.Term {
			views[chain] = s
		}
	}
	return views
}

// PendingRows counts the rows that the writer has and the catalog does not.
func PendingRows(c *Chain, s *Shard) uint64 {
	uploaded := max(c.NextSeq, 1)
	return uint64(max(s.NextSeq, uploaded) - uploaded)
}

// RowsToUpload counts the acknowledged rows that are not uploaded, if the writers of all shards have responded.
func (st *Status) RowsToUpload() (pending uint64, known bool) {
	views := st.WriterViews()
	for i := range st.Chains {
		c := &st.Chains[i]
		if c.Closed {
			continue
		}
		s := views[segment.Chain{Epoch: c.Epoch, Shard: c.Shard}]
		if s == nil { // an embedded writer has no address to query
			return 0, false
		}
		pending += PendingRows(c, s)
	}
	return pending, true
}

// streamsText qualifies the catalog's count while it may lack new streams.
func (st *Report) streamsText() string {
	if st.ListedStreams > 0 {
		return printable.Count(st.ListedStreams, "stream")
	}
	text := printable.Count(st.Streams-st.DeletedStreams, "stream")
	if pending, known := st.RowsToUpload(); pending > 0 || !known {
		text += " (not counting any without an uploaded row)"
	}
	return text
}

func (st *Status) uploadText() string {
	if n := st.storedSlots(); n > 0 {
		return "catching up after a database outage, with " + printable.Count(n, "uploaded slot") + " left to register"
	}
	pending, known := st.RowsToUpload()
	if !known {
		return "upload progress unknown"
	}
	if pending == 0 {
		return "all rows uploaded"
	}
	return printable.Count(pending, "row") + " waiting for upload"
}

// strandedProblems reports one problem per writer.
func (st *Status) strandedProblems() (out []Problem) {
	shards := map[string][]string{}
	for _, f := range st.Stranded {
		place := fmt.Sprintf("shard %d after %s", f.Shard, f.LastSafePos())
		if f.Mirrored {
			place += " (if PostgreSQL lost commits in its restart or failover)"
		}
		shards[f.Name()] = append(shards[f.Name()], place)
	}
	for _, writer := range sorted(shards) {
		out = append(out, Problem{
			fmt.Sprintf("The writer %s was replaced, and acknowledged rows on its disk may be missing from the log: %s.", writer, strings.Join(shards[writer], ", ")),
			"Restart it on that disk, then run with its --dir: strandline salvage --all. If the disk is lost, run: strandline quarantine dismiss " + writer,
		})
	}
	return out
}

func (st *Status) forcedProblems() []Problem {
	if len(st.ForcedDeletes) == 0 {
		return nil
	}
	return []Problem{{
		fmt.Sprintf("A delete is pending in shards %v. Rows that were not uploaded before it may be readable until a writer completes it.", st.ForcedDeletes),
		st.unlessDependency("Start or replace the writers of those shards. Then run strandline status again."),
	}}
}

// alarmProblems reports the latest recent alarm of each kind.
func (st *Status) alarmProblems() (out []Problem) {
	latest := map[string]Alarm{}
	for _, al := range st.Alarms {
		if st.Time.Sub(al.Time) < alarmWindow {
			latest[al.Kind] = al
		}
	}
	for _, kind := range sorted(latest) {
		next := "Run: strandline fsck"
		if kind == "clock" || kind == "bucket" || kind == "versioning" || kind == "store-defect" {
			next = "Run: strandline doctor"
		}
		if kind == stranded.KeptAlarm {
			next = "Run strandline events, and trim or delete each stream that has a " + stranded.KeptEvent + " event, unless you want those rows."
		}
		al := latest[kind]
		out = append(out, Problem{fmt.Sprintf("A %q alarm was raised %v ago: %s", kind, st.Time.Sub(al.Time).Round(time.Second), al.Detail), next})
	}
	return out
}

func (st *Status) recoveryProblems() (out []Problem) {
	if st.NoStateTable {
		out = append(out, Problem{
			"The catalog has no state table, so a restored catalog may go unnoticed and a rebuild may undo deletes.",
			"Start a writer or an auditor of this release. On PostgreSQL, its role needs CREATE on the schema once.",
		})
	}
	if n := len(st.RebuildLosses); n > 0 {
		out = append(out, Problem{
			fmt.Sprintf("A rebuild found or could not rule out lost rows in %s, first in %s.", printable.Count(n, "shard"), &st.RebuildLosses[0]),
			"Put the missing objects back and rebuild again, or salvage what you can and run: strandline accept-loss --rebuild",
		})
	}
	if st.ExpiryHeld {
		out = append(out, Problem{
			"No rows expire, because a rebuild found a gap in the recovery journal. Recent deletes and retention rules may be lost. Any Kafka users and ACLs are suspended.",
			"Repeat recent deletes, check strandline retention ls, strandline topology show and any users and ACLs, then run: strandline retention confirm",
		})
	}
	for _, key := range st.Unregistered {
		if slices.ContainsFunc(st.registering, func(s *witness.UnregisteredError) bool { return s.Key == key }) {
			out = append(out, Problem{
				fmt.Sprintf("The uploaded segment %s is not in the catalog yet, so reads of its rows wait.", key),
				st.unlessDependency("After a database outage, its shard's writer registers it shortly. If that writer has stopped, start it."),
			})
			continue
		}
		out = append(out, Problem{
			fmt.Sprintf("The uploaded segment %s is not in the catalog, so reads of its rows fail.", key),
			st.unlessDependency("Start its shard's writer, or run an auditor once the lease has ended."),
		})
	}
	return out
}

func (st *Status) ownerProblems() (out []Problem) {
	if st.openShards() == 0 && st.Incomplete == nil {
		out = append(out, Problem{"No epoch is open, so appends are rejected.", "Unless it is still running, repeat: strandline topology set --shards N"})
	}
	if u := st.Untaken; u != nil {
		next := "Run: strandline writer (with --shards " + ShardsText(u.Shards) + " if your writers have static shards)"
		if len(u.Shards) == int(st.openShards()) {
			next = "Run: strandline up (or strandline writer)"
		}
		if len(st.Members) > 0 {
			next = "An automatic writer should take over shortly. If none does, check the writers' logs."
		}
		out = append(out, Problem{fmt.Sprintf("No writer is running for %s of epoch %d, so appends there are rejected.", ShardList(u.Shards), u.Epoch), next})
	}
	for _, address := range sorted(st.Silent) {
		if st.stoppedAt(address) {
			continue // memberProblems reports it, with its failover
		}
		next := "If it is running, check its --advertise. Run: strandline ready --server " + address
		if slices.Contains(st.needToken, address) {
			next = "Give a token with the read scope: strandline status --token-from FILE, or set STRANDLINE_TOKEN"
		}
		out = append(out, Problem{fmt.Sprintf("Cannot query the writer at %s: %s", address, st.Silent[address]), next})
	}
	for _, address := range sorted(st.NotReady) {
		out = append(out, Problem{fmt.Sprintf("The writer at %s reports: %s", address, st.NotReady[address]), checkReadiness + " --server " + address})
	}
	for _, address := range sorted(st.WithoutKafka) {
		out = append(out, Problem{
			fmt.Sprintf("The writer of %s at %s has no Kafka listener, so Kafka clients cannot use the partitions and groups there.", ShardList(st.WithoutKafka[address]), cmp.Or(address, "an unknown address")),
			"Unless it is just starting, restart it with --kafka.",
		})
	}
	for _, id := range slices.Sorted(maps.Keys(st.KafkaBrokers)) {
		if writers := st.KafkaBrokers[id]; len(writers) > 1 {
			out = append(out, Problem{
				fmt.Sprintf("The writers at %s have the same Kafka broker ID %d, so Kafka clients reach only one of them.", strings.Join(writers, " and "), id),
				"The ID is a hash of --kafka-advertise. Restart all but one with another host name or port there.",
			})
		}
	}
	return out
}

// shardProblems reports one problem per state, so that an outage of many shards stays readable.
func (st *Status) shardProblems() (out []Problem) {
	shards, cause := map[localtier.State][]segment.Shard{}, map[localtier.State]string{}
	for i := range st.Shards {
		s := &st.Shards[i]
		if s.State == localtier.StateClosed || s.State == localtier.StateServing && s.LastError == "" {
			continue
		}
		if s.State == localtier.StateFenced && st.allWritersAutomatic() {
			continue // the writer closes the shard by itself, and then reports any rows to salvage
		}
		waitsForCatalog := s.State == localtier.StateServing || s.State == localtier.StateLeaseLost
		if waitsForCatalog && st.writesWait() {
			continue
		}
		shards[s.State] = append(shards[s.State], s.Shard)
		if s.LastError != "" {
			cause[s.State] = ": " + s.LastError
		}
	}
	for _, state := range slices.Sorted(maps.Keys(shards)) {
		what, next := "has halted", "Check the writer's log and disk, then run: strandline fsck"
		switch state {
		case localtier.StateServing:
			what, next = "reports an error", "Check the writer's log, then run: strandline doctor"
		case localtier.StateLeaseLost:
			what, next = "has lost its lease", "Restore its connection to the catalog, then run: strandline ready"
		case localtier.StateFenced:
			what, next = "was replaced by another writer", "Restart it, then run: strandline quarantine ls"
		}
		out = append(out, Problem{fmt.Sprintf("The writer of %s %s%s", ShardList(shards[state]), what, cause[state]), next})
	}
	return out
}

func (st *Status) auditorProblems() (out []Problem) {
	if st.writesWait() {
		return nil
	}
	if st.Auditors == 0 && st.Incomplete == nil && !st.databaseImpaired() {
		out = append(out, Problem{"No auditor is running, so nothing is compacted or removed from the bucket.", "Run: strandline auditor (strandline up includes one)"})
	}
	for _, duty := range sorted(st.Markers) {
		switch m := st.Markers[duty]; {
		case strings.HasPrefix(m.LastError, retries.OverduePrefix):
			out = append(out, Problem{
				fmt.Sprintf("The %s job is overdue: %s", duty, strings.TrimPrefix(m.LastError, retries.OverduePrefix)),
				"Check the auditor's log, then run: strandline fsck",
			})
		case namesKeptSlot(m.LastError):
			out = append(out, keptSlotProblem(m.LastError))
		case retries.IsFailure(m.LastError):
			out = append(out, Problem{fmt.Sprintf("The %s job is failing: %s", duty, m.LastError), "Check the auditor's log, then run: strandline fsck"})
		case st.Auditors > 0 && m.Oldest != nil && st.Time.Sub(*m.Oldest) > overdueAfter(duty):
			out = append(out, Problem{
				fmt.Sprintf("The %s job is %v overdue.", duty, st.Time.Sub(*m.Oldest).Round(time.Minute)),
				"Check the auditor's log and budgets, then run: strandline auditor --once --dry-run",
			})
		}
	}
	return out
}

func namesKeptSlot(failure string) bool { return strings.Contains(failure, lostrows.ErrKept.Error()) }

func keptSlotProblem(failure string) Problem {
	return Problem{
		"A slot cannot be read, so it is kept while the others are compacted: " + failure,
		"If access is denied, correct the permissions. Otherwise restore the object, or mark its rows lost with strandline accept-loss. For the affected rows, run: strandline fsck",
	}
}

func (st *Status) quarantineProblems() (out []Problem) {
	for _, q := range st.Quarantine {
		if q.State == "salvaged" || q.Provisional {
			continue
		}
		next := "Run: strandline salvage --all --dry-run"
		if q.State == "not judged yet" {
			next = "Start its writer, or see in the writer's log why it cannot check them. Then run: strandline salvage --all --dry-run"
		}
		out = append(out, Problem{fmt.Sprintf("%s holds %s.", q.Dir, printable.Count(q.Rows, "quarantined row")), next})
	}
	return out
}

// ShardList formats sorted shards as "shard 2" or "shards 0-3,7".
func ShardList(shards []segment.Shard) string {
	if len(shards) == 1 {
		return "shard " + ShardsText(shards)
	}
	return "shards " + ShardsText(shards)
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
