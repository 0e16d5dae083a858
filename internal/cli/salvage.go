package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/server/volumes"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// salvageFlags are the knobs of `salvage`.
type salvageFlags struct {
	backend backendFlags
	caller  callerFlags
	all     bool
	dryRun  bool
	deleted bool
	// unsearched is localtier.SalvageOptions.IncludeUnsearched.
	unsearched bool
}

func (a *recoverCommands) salvageCommand() *cobra.Command {
	var f salvageFlags
	cmd := &cobra.Command{
		Use:   "salvage [DIRECTORY]",
		Short: "Append quarantined rows to their streams again",
		Long: whatQuarantineIs + "\n\nSalvaged rows get new positions and keep their timestamp, transaction and payload. Running salvage again after an " +
			"error is safe. It can duplicate rows that a client has resent without their original producer or key. docs/reference/unpublished-rows.md lists all cases.\n\n" +
			"Salvage skips and lists rows of a stream that was deleted, or trimmed past them, after they were written, and " +
			"appends that a retry with the same producer or key has already stored. It also skips the rows of a compacted partition that has newer records, and those of Kafka transactions whose commit is not proven.\n\n" +
			"It refuses the rows of a stream that an erasure has searched without them, appends the others, and exits with 1.\n\n" +
			"DIRECTORY is a path or a name from quarantine ls. It is kept until you run quarantine rm.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if (len(args) == 1) == f.all {
				return usage("use either DIRECTORY or --all; usage: %s", cmd.UseLine())
			}
			t, err := f.backend.open(cmd.Context(), a.app, node.ModeWrite)
			if errors.Is(err, check.ErrNoDeployment) { // its own advice is to create one
				return fmt.Errorf("nothing was salvaged from %s: %w; pass the --dir, and any --catalog and --store, of the strandline up or writer that has the rows",
					cmp.Or(f.backend.dir, node.DefaultDir()), check.ErrNoDeployment)
			}
			if err != nil {
				return err
			}
			defer func() { err = closing(err, t) }()
			var list []localtier.Quarantine
			if f.all {
				list, err = quarantinedIn(cmd.Context(), t.Dir)
			} else {
				list = make([]localtier.Quarantine, 1)
				list[0], err = chosen(cmd.Context(), t.Dir, args[0])
			}
			if err != nil {
				return err
			}
			return a.salvage(cmd.Context(), t, &f, list)
		},
	}
	fs := cmd.Flags()
	f.backend.register(fs)
	fs.BoolVar(&f.all, "all", false, "salvage every quarantined directory under --dir")
	f.caller.register(fs)
	fs.BoolVar(&f.deleted, "include-deleted", false, "also append the rows of streams that were deleted or trimmed since")
	fs.BoolVar(&f.unsearched, "include-unsearched", false, "also append the rows that an erasure could not search; repeat that erasure afterwards")
	fs.BoolVar(&f.dryRun, "dry-run", false, "print what would be appended without appending it")
	return cmd
}

// quarantinedIn fails for a directory that no writer has used, where an empty list would mislead.
func quarantinedIn(ctx context.Context, dir string) ([]localtier.Quarantine, error) {
	root := filepath.Join(dir, node.WriterDir)
	list, err := localtier.ListQuarantine(ctx, root)
	const next = "pass the --dir of the writer that has the rows; strandline status names that writer"
	switch {
	case err != nil || len(list) > 0:
	case dir == "":
		err = errors.New("nothing was salvaged, because no writer's directory was given: " + next)
	case gone(root):
		err = fmt.Errorf("nothing was salvaged, because no writer has used %s: %s", dir, next)
	}
	return list, err
}

// salvaged is what became of one directory.
type salvaged struct {
	health.Quarantine
	Sent uint64 `json:"sent"`
	Err  string `json:"error,omitempty"`
	// WouldSend replaces Sent in a dry run.
	WouldSend *uint64 `json:"would_send,omitempty"`
	// The rest is as in localtier.SalvageResult.
	Skipped   map[string]uint64 `json:"skipped,omitempty"`
	Uncertain []string          `json:"uncertain,omitempty"`
	Resent    map[string]uint64 `json:"resent,omitempty"`
	Outdated  map[string]uint64 `json:"outdated,omitempty"`
	Unchecked []string          `json:"unchecked,omitempty"`
	Recreated []string          `json:"recreated,omitempty"`
	Undeleted []string          `json:"undeleted,omitempty"`

	Uncommitted map[string]uint64 `json:"uncommitted,omitempty"`
	Masked      map[string]uint64 `json:"masked,omitempty"`
	Erased      []string          `json:"erased,omitempty"`
	Unsearched  map[string]uint64 `json:"unsearched,omitempty"`
}

// A directory is judged in milliseconds, on a busy machine in a second or two.
const (
	judgeTries = 50
	judgePause = 100 * time.Millisecond
)

// once waits for a writer that was just started and judges what it set aside.
func (s *salvager) once(ctx context.Context, q localtier.Quarantine, f *salvageFlags) (sent localtier.SalvageResult, err error) {
	o := localtier.SalvageOptions{
		Catalog: s.tier.Catalog, Classes: s.tier.Classes, Shards: s.shards, Send: s.send, Flush: s.flush, Confirm: s.confirm,
		DryRun: f.dryRun, IncludeDeleted: f.deleted, IncludeUnsearched: f.unsearched,
	}
	s.flushed, s.senders = map[string]bool{}, map[segment.Shard]*salvageSender{}
	for tries := 0; ; tries++ {
		sent, err = localtier.SalvageWith(ctx, q, o)
		if !errors.Is(err, wal.ErrLocked) || tries == judgeTries {
			return sent, err
		}
		select {
		case <-time.After(judgePause):
		case <-ctx.Done():
			return sent, err
		}
	}
}

// salvage takes the directories one by one. One that fails holds up no other.
func (a *recoverCommands) salvage(ctx context.Context, t *tier, f *salvageFlags, list []localtier.Quarantine) error {
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	top, err := epochOf(tops, 0)
	if err != nil {
		return err
	}
	s := &salvager{recoverCommands: a, tier: t, epoch: top.Epoch, shards: top.Shards, caller: &f.caller}
	out := []salvaged{}
	var errs []error
	for i := range list {
		one := salvaged{Quarantine: health.QuarantineOf(&list[i])}
		if f.dryRun {
			one.WouldSend = &list[i].Rows // an upper bound, if the rows cannot be checked
		}
		if !f.dryRun || list[i].Judged && list[i].Damage == "" {
			result, err := s.once(ctx, list[i], f)
			one.Skipped, one.Recreated, one.Undeleted, one.Uncommitted = result.Skipped, result.Recreated, result.Undeleted, result.Uncommitted
			one.Resent, one.Unchecked, one.Uncertain, one.Outdated = result.Resent, result.Unchecked, result.Uncertain, result.Outdated
			one.Erased, one.Masked, one.Unsearched = result.Erased, result.Masked, result.Unsearched
			if errors.Is(err, localtier.ErrUnsearched) {
				err = fmt.Errorf("%w; pass --include-unsearched and then repeat that erasure (see strandline receipts ls), or delete them with strandline quarantine rm", err)
			}
			if f.dryRun {
				one.WouldSend = &result.Rows
			} else {
				one.Sent = result.Rows
			}
			switch {
			case err != nil && gone(list[i].Dir):
				// Judged since it was listed: the chain has all of it, or somebody removed it.
				one.State = "gone"
			case err != nil:
				one.Err = err.Error()
				errs = append(errs, fmt.Errorf("salvage %s: %w", list[i].Dir, err))
			}
		}
		out = append(out, one)
	}
	if err := errors.Join(a.printSalvaged(out, f.dryRun), errors.Join(errs...)); err != nil || f.dryRun {
		return err
	}
	dir := t.Dir
	if len(list) > 0 {
		dir = filepath.Join(list[0].Dir, "..", "..", "..") // it is DIR/writer/quarantine/NAME
	}
	if err := volumes.Salvaged(ctx, t.Catalog, top.Epoch, dir); err != nil {
		fmt.Fprintf(a.err, "strandline: warning: the salvage is complete, but status may advise it until you run it again: %v\n", err)
	}
	return nil
}

func gone(dir string) bool {
	_, err := os.Stat(dir)
	return errors.Is(err, fs.ErrNotExist)
}

func (a *recoverCommands) printSalvaged(out []salvaged, dryRun bool) error {
	if a.json {
		return a.printJSON(out)
	}
	for _, s := range out {
		said := fmt.Sprintf("%s appended again", countOf(s.Sent, "row"))
		switch {
		case dryRun:
			said = fmt.Sprintf("%s would be appended again (%s)", countOf(*s.WouldSend, "row"), quarantineState(s.State))
		case len(s.Unsearched) > 0:
		case s.Err != "":
			said += ", then it failed"
		case s.State == "gone":
			said = "nothing to salvage: the writer found all its rows in the log and removed it, unless you removed it yourself"
		case s.Sent == 0 && (s.State == "salvaged" || len(s.Skipped)+len(s.Resent)+len(s.Outdated)+len(s.Uncommitted)+len(s.Masked) == 0):
			said = "already salvaged"
		}
		if _, err := fmt.Fprintf(a.out, "%s: %s\n%s", s.Dir, said, s.notes()); err != nil {
			return err
		}
	}
	if len(out) == 0 {
		_, err := fmt.Fprintln(a.out, "nothing is quarantined in this directory; if its writer was replaced, start it once on this directory, which quarantines its unpublished rows")
		return err
	}
	return nil
}

// notes lists the streams that need the operator's attention, one per line.
func (s *salvaged) notes() string {
	var b strings.Builder
	for _, stream := range slices.Sorted(maps.Keys(s.Resent)) {
		fmt.Fprintf(&b, "  skipped: %s of stream %q, which a client's retry or a rebuild has already stored\n", countOf(s.Resent[stream], "row"), stream)
	}
	for _, stream := range slices.Sorted(maps.Keys(s.Skipped)) {
		why := "was deleted or trimmed since"
		if _, uncertain := slices.BinarySearch(s.Uncertain, stream); uncertain {
			why = "may have been deleted or trimmed since"
		}
		if _, erased := slices.BinarySearch(s.Erased, stream); erased {
			why += "; their content is erased and cannot be restored"
		}
		fmt.Fprintf(&b, "  skipped: %s of stream %q, which %s\n", countOf(s.Skipped[stream], "row"), stream, why)
	}
	if len(s.Uncertain) > 0 {
		b.WriteString("  Some of these rows may never have been deleted: the names of forgotten streams are not kept, and lost slots can hide which rows a trim meant. Check before you remove them.\n" +
			"  To keep any, run salvage with --include-deleted. It appends all skipped rows that are not erased, so those that were really deleted return too.\n" +
			"  Do not remove those by deleting their streams again without checking: a stream that was trimmed or recreated also has live rows.\n")
	} else if len(s.Skipped) > len(s.Erased) {
		b.WriteString("  Deleted rows that were not erased stay on this disk. Discard them with strandline quarantine rm, or append them with --include-deleted.\n")
	}
	for _, stream := range slices.Sorted(maps.Keys(s.Outdated)) {
		fmt.Fprintf(&b, "  skipped: %s of stream %q, because its topic is compacted and they could replace newer values or have no key; they stay on this disk\n", countOf(s.Outdated[stream], "row"), stream)
	}
	for _, stream := range slices.Sorted(maps.Keys(s.Masked)) {
		fmt.Fprintf(&b, "  skipped: %s of stream %q, which strandline erase has removed from the log; they stay on this disk\n", countOf(s.Masked[stream], "row"), stream)
	}
	for _, stream := range slices.Sorted(maps.Keys(s.Unsearched)) {
		fmt.Fprintf(&b, "  refused: %s of stream %q, which an erasure could not search; they stay on this disk\n", countOf(s.Unsearched[stream], "row"), stream)
	}
	for _, stream := range slices.Sorted(maps.Keys(s.Uncommitted)) {
		fmt.Fprintf(&b, "  skipped: %s of stream %q, whose transactions were aborted, were undone or cannot be shown to have committed; they stay on this disk\n", countOf(s.Uncommitted[stream], "row"), stream)
	}
	for _, stream := range s.Unchecked {
		fmt.Fprintf(&b, "  warning: stream %q has a missing or corrupt object, so rows that a client has resent may be stored twice; run strandline fsck\n", stream)
	}
	for _, stream := range s.Recreated {
		fmt.Fprintf(&b, "  warning: stream %q was started both by these rows and after the takeover; if clients use if_last=none, check it for two first rows\n", stream)
	}
	for _, stream := range s.Undeleted {
		fmt.Fprintf(&b, "  warning: stream %q was deleted, but these rows appear to be newer than the delete, so it exists again\n", stream)
	}
	return b.String()
}

// salvager sends rows to the owners of their shards.
type salvager struct {
	*recoverCommands
	tier    *tier
	epoch   segment.Epoch
	shards  uint32
	caller  *callerFlags
	senders map[segment.Shard]*salvageSender // for the current directory
	flushed map[string]bool                  // owners' addresses, for the current directory
}

// owner waits for a shard that has none: the writer that returns with the quarantine makes shards move.
func (s *salvager) owner(ctx context.Context, shard segment.Shard) (*client.Client, error) {
	for tries := 0; ; tries++ {
		c, err := s.ownerOf(ctx, s.tier, s.caller, segment.Chain{Shard: shard})
		if exit, ok := errors.AsType[*exitError](err); !ok || exit.code != exitUnavailable || tries == judgeTries {
			return c, err
		}
		select {
		case <-time.After(judgePause):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// flush calls each owner once, because a flush covers all of its shards.
func (s *salvager) flush(ctx context.Context, shard segment.Shard) error {
	c, err := s.owner(ctx, shard)
	if err != nil {
		return err
	}
	row, err := s.tier.Catalog.Chain(ctx, segment.Chain{Epoch: s.epoch, Shard: shard})
	if err != nil || s.flushed[row.Address] {
		return err
	}
	s.flushed[row.Address] = true
	if err = c.Flush(ctx); errors.Is(err, client.ErrForbidden) { // salvage itself needs only the append scope
		_, err = fmt.Fprintf(s.err, "strandline: warning: the token lacks the admin scope to flush %s, so rows that a client has resent and that are not uploaded yet may be stored twice\n", row.Address)
	}
	return err
}

func (s *salvager) send(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (none localtier.Result, err error) {
	shard := segment.ShardOf(stream, s.shards)
	if s.senders[shard] == nil {
		c, err := s.owner(ctx, shard)
		if err != nil {
			return none, err
		}
		s.senders[shard] = &salvageSender{owner: c}
	}
	got, err := s.senders[shard].send(ctx, stream, rows, client.AppendOptions{
		Producer: o.Producer.ID, Sequence: o.Producer.Sequence, ExactTimes: true, IfLast: o.IfLast, ReportRepeat: o.ReportRepeat,
	})
	if errors.Is(err, client.ErrCondition) {
		return none, errors.Join(localtier.ErrCondition, err)
	}
	return localtier.Result{Repeated: got.Repeated}, asSequence(err, o.Producer)
}

func (s *salvager) confirm(ctx context.Context) error {
	var g errgroup.Group
	for _, sender := range s.senders {
		g.Go(func() error { return sender.confirm(ctx) })
	}
	return g.Wait()
}
