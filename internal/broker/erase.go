package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

const eventErase = "erase"

// Erase selects rows to erase: those of one stream, topic or prefix that match, or are at one of the positions.
type Erase struct {
	Stream, Topic string
	// Prefix can be empty, which selects every stream.
	Prefix *string
	// NewMatch is called once per goroutine. It is nil with only Positions.
	NewMatch func() streamops.Match
	// HasKeys means that some of the values are Kafka keys, and ByKeyOnly that all are.
	HasKeys, ByKeyOnly bool
	// Positions are positions or tokens in Stream, or PARTITION:OFFSET in Topic.
	Positions []string
	// Reference is stored in the receipt.
	Reference string
	DryRun    bool
}

// Erased is the result of Erase. Its counts are those of this call.
type Erased struct {
	streamops.Findings
	// Selected counts the streams that were searched.
	Selected int
	// LimitedTo has the searched prefixes, if the token covers only a part of Prefix.
	LimitedTo []string
	// Refusal is set in a dry run if deletion protection would refuse the erasure.
	Refusal string
	// Receipt is zero in a dry run.
	Receipt erasure.Receipt
}

// Erase permanently deletes the matching rows that were acknowledged before the call. No read that
// begins after it has succeeded returns them (I17). Rows that it cannot test are counted as unchecked.
// After an error, all or none are erased; repeat it. For a limited token, a prefix covers only that token's streams.
func (s *Session) Erase(ctx context.Context, q Erase) (Erased, error) {
	e := &erasing{Session: s, q: q}
	if err := e.check(ctx); err != nil {
		return Erased{}, err
	}
	if err := e.run(ctx); err != nil {
		return Erased{}, err
	}
	out := Erased{Findings: e.found.Findings, Selected: e.found.Selected, LimitedTo: e.limitedTo, Refusal: e.refusal}
	if q.DryRun {
		return out, nil
	}
	out.Rows, out.Superseded, out.Receipt = e.commit.Rows, e.commit.Superseded, e.commit.Receipt
	// This also follows a search without a match, whose rows a killed request may have just erased.
	if err := wakeup.Sleep(ctx, erasure.Wait); err != nil {
		return out, fmt.Errorf("the rows are erased (receipt %s), but readers may return them for %v more: %w", out.Receipt.ID, erasure.Wait, err)
	}
	return out, nil
}

// erasing is one call of Erase.
type erasing struct {
	*Session
	q Erase

	search streamops.Search
	// named has the selected streams, unless the selection is a prefix.
	named []string
	// toCheck has those of q.Positions that must be checked against the stream's history; see noteForCheck.
	toCheck []Position
	// These are for Erased.
	limitedTo []string
	refusal   string

	found  *streamops.Found
	commit streamops.ErasureCommit
}

func (e *erasing) run(ctx context.Context) error {
	release, err := e.AdmitRead(ctx)
	if err != nil {
		return err
	}
	defer release()
	recording := e.Recording()
	e.commit.Committed = func(ctx context.Context) { recording.Committed(ctx, e.outcome(nil)) }
	err = dbsession.Run(ctx, e.catalog, e.attempt)
	if e.commit.Rows+e.commit.Superseded > 0 {
		recording.Finish(ctx, e.outcome(err))
	}
	return err
}

func (e *erasing) outcome(err error) Outcome {
	detail := printable.Count(int(e.commit.Rows+e.commit.Superseded), "row") + " erased"
	if e.q.Reference != "" {
		detail += fmt.Sprintf(" for reference %q", e.q.Reference)
	}
	return Outcome{Kind: eventErase, Subject: e.commit.Receipt.ID, Detail: detail, Err: err}
}

func (e *erasing) attempt(ctx context.Context) (err error) {
	if err := e.publish(ctx); err != nil {
		return err
	}
	if err := e.checkPositions(ctx); err != nil {
		return asNoStream(e.q.Stream, err)
	}
	unseen, err := e.unseenRows(ctx) // before the search, which misses the rows that a salvage appends meanwhile
	if err != nil {
		return err
	}
	if e.found, err = e.streams.Find(ctx, e.search); err != nil {
		return e.explainUnknown(err)
	}
	for _, u := range unseen {
		e.found.AddUnchecked(u)
	}
	if e.q.Prefix != nil && e.found.Selected == 0 {
		if err := e.checkErasureMissesNoTopic(ctx); err != nil {
			return err
		}
	}
	if e.q.DryRun {
		return nil
	}
	if err := e.checkUnprotected(ctx); err != nil { // the search may have taken long
		return err
	}
	return e.streams.CommitErasure(ctx, e.found, &e.commit)
}

func (e *erasing) explainUnknown(err error) error {
	if e.q.Stream == "" {
		return err
	}
	return asNoStream(e.q.Stream, err)
}

// checkErasureMissesNoTopic is checkDeleteMissesNoTopic for an erasure.
func (e *erasing) checkErasureMissesNoTopic(ctx context.Context) error {
	name, _, err := e.topicMissedBy(ctx, *e.q.Prefix)
	if err != nil {
		return err
	}
	if name == "" {
		return nil
	}
	return fmt.Errorf("%w: no stream has the prefix %q, and it does not cover the Kafka topic %s, so nothing was erased; select the topic instead", ErrInvalid, *e.q.Prefix, name)
}

// unseenRows returns the acknowledged rows that may be of a selected stream, but are not in the log.
// A position can name none of them.
func (e *erasing) unseenRows(ctx context.Context) (unseen []streamops.Unchecked, _ error) {
	if e.q.NewMatch == nil {
		return nil, nil
	}
	selects, err := e.selectedChains(ctx)
	if err != nil {
		return nil, err
	}
	failovers, err := stranded.List(ctx, e.State())
	if err != nil {
		return nil, err
	}
	for _, f := range failovers {
		if selects(f.Chain()) {
			reason := fmt.Sprintf("a failover may have left rows of shard %d on the disk of %s; salvage or dismiss them, and erase again", f.Shard, f.Name())
			unseen = append(unseen, streamops.Unchecked{First: f.LastSafePos().Next(), Rows: 1, Reason: reason})
		}
	}
	err = e.checkPrefixLosses(ctx, segment.Pos{}, segment.Pos{}, selects)
	if errors.Is(err, coldload.ErrLost) {
		return append(unseen, streamops.Unchecked{Rows: 1, Reason: err.Error()}), nil
	}
	return unseen, err
}
