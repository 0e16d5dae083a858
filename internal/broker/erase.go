package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

const eventErase = "erase"

// ErrUnchecked accompanies the result of an erasure that has kept rows which may match, or whose token
// covers only a part of its prefix.
var ErrUnchecked = errors.New("some rows may match, and were kept")

// Erase selects rows to erase: those of one stream, topic or prefix that match, or are at one of the positions.
type Erase struct {
	Stream, Topic string
	// Prefix can be empty, which selects every stream.
	Prefix *string
	// NewMatch is called once per goroutine. It is nil with only Positions.
	NewMatch func() erasesearch.Match
	// Values is how many values the verdicts number. Digest identifies them, and how they are matched.
	Values int
	Digest uint64
	// Fields, if set, returns the paths that the matches test, by whether a searched row had them.
	Fields func() (seen, unseen []string)
	// MustMatch has the values that are a mistake if they match no row.
	MustMatch []RequiredValue
	// Judge, if set, can refuse the request after the search, before anything is erased.
	Judge func(*erasesearch.Findings) error
	// HasKeys means that some of the values are Kafka keys, and ByKeyOnly that all are.
	HasKeys, ByKeyOnly bool
	// Positions are positions or tokens in Stream, or PARTITION:OFFSET in Topic.
	Positions []string
	// Reference is stored in the receipt.
	Reference string
	// KeepReviewed records that the caller has reviewed the unchecked rows of an earlier request, and keeps them.
	KeepReviewed bool
	DryRun       bool
	// Show, if set, gets the rows that a dry run has found. It needs the right to read them.
	Show func(*erasesearch.FoundRow) error
}

// RequiredValue refuses a request in which it matches no row, unless it has matched in an earlier erasure.
type RequiredValue struct {
	// Value is its number in the verdicts.
	Value int
	// Hint recognises it in a later request. The receipt stores a hash of that, so it must not identify the value.
	Hint    string
	Refusal error
}

// Erased is the result of Erase. Its counts are those of this call.
type Erased struct {
	erasesearch.Findings
	// Reviewed rows are kept on request. They do not count as Unchecked.
	Reviewed uint64
	// MissingFields are paths that no searched row has, although erased or unchecked rows can have them.
	MissingFields []string
	// Selected counts the streams that were searched.
	Selected int
	// LimitedTo has the searched prefixes, if the token covers only a part of Prefix.
	LimitedTo []string
	// Refusal is set in a dry run if deletion protection would refuse the erasure.
	Refusal string
	// Receipt is zero in a dry run.
	Receipt erasure.Receipt
}

// Erase permanently deletes the rows that certainly match, and were acknowledged before the call. No read
// that begins after it has returned a result returns them (I17). For a limited token, a prefix covers
// only that token's streams.
//
// If rows that may match remain, or the token has limited the search, it returns the result and
// ErrUnchecked, also in a dry run. After any other error, all or none are erased; repeat it.
func (s *Session) Erase(ctx context.Context, q Erase) (Erased, error) {
	e := &erasing{Session: s, q: q, searcher: erasesearch.New(s.catalog, s.parts.Classes, s.erasures)}
	if err := e.check(ctx); err != nil {
		return Erased{}, err
	}
	if err := e.run(ctx); err != nil {
		return Erased{}, err
	}
	out := e.result()
	if !q.DryRun {
		// This also follows a search without a match, whose rows a killed request may have just erased.
		if err := wakeup.Sleep(ctx, erasure.Wait); err != nil {
			return out, fmt.Errorf("the rows are erased (receipt %s), but readers may return them for %v more: %w", out.Receipt.ID, erasure.Wait, err)
		}
	}
	return out, out.uncheckedError()
}

func (e *erasing) result() Erased {
	out := Erased{Findings: e.found.Findings, MissingFields: e.missingFields, Selected: e.found.Selected, LimitedTo: e.limitedTo, Refusal: e.refusal}
	if e.q.KeepReviewed {
		out.Reviewed, out.Unchecked, out.Uncertain = out.Unchecked-out.Unseen, out.Unseen, 0
	}
	if !e.q.DryRun {
		out.Rows, out.Superseded, out.Receipt = e.commit.Rows, e.commit.Superseded, e.commit.Receipt
	}
	return out
}

// uncheckedError decides for every interface whether a request with a result has failed.
func (e *Erased) uncheckedError() error {
	var gaps []string
	if rows := printable.Count(e.Unchecked, "row"); e.Unchecked > 0 && e.Receipt.ID == "" {
		gaps = append(gaps, fmt.Sprintf("the dry run could not rule out %s; review them", rows))
	} else if e.Unchecked > 0 {
		gaps = append(gaps, fmt.Sprintf("the certain matches are erased, but receipt %s does not cover %s; review them, and then erase or keep them with its reference", e.Receipt.ID, rows))
	}
	if len(e.LimitedTo) > 0 {
		gaps = append(gaps, LimitAdvice(e.LimitedTo, cmp.Or(e.Receipt.Reference, e.Receipt.ID)))
	}
	if len(gaps) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrUnchecked, strings.Join(gaps, "; also, "))
}

// LimitAdvice says how to narrow or finish an erasure that a token has limited. A dry run has no reference.
func LimitAdvice(limitedTo []string, reference string) string {
	advice := fmt.Sprintf("the token covers only %s, so the other streams of the prefix were not searched; "+
		"narrow the prefix to the token's, or repeat the request with a token that covers the whole prefix", printable.List(limitedTo))
	if reference == "" {
		return advice
	}
	return fmt.Sprintf("%s and with the reference %q, which completes the receipt", advice, reference)
}

// erasing is one call of Erase.
type erasing struct {
	*Session
	q        Erase
	searcher *erasesearch.Searcher

	search    erasesearch.Search
	selection uint64 // see erasure.SelectionOf
	// named has the selected streams, unless the selection is a prefix.
	named []string
	// toCheck has those of q.Positions that must be checked against the stream's history; see noteForCheck.
	toCheck []Position
	// These are for Erased.
	limitedTo     []string
	refusal       string
	missingFields []string
	// receipts are read once per attempt, if a name was not found.
	receipts []erasure.Receipt

	found  *erasesearch.Found
	commit erasesearch.Commit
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
	if err != nil {
		return err
	}
	if e.q.Show == nil {
		return nil
	}
	return e.searcher.EachFound(ctx, e.found, e.q.Show)
}

func (e *erasing) outcome(err error) Outcome {
	detail := printable.Count(int(e.commit.Rows+e.commit.Superseded), "row") + " erased"
	if e.q.Reference != "" {
		detail += fmt.Sprintf(" for reference %q", e.q.Reference)
	}
	return Outcome{Kind: eventErase, Subject: e.commit.Receipt.ID, Detail: detail, Err: err}
}

func (e *erasing) attempt(ctx context.Context) error {
	began, err := e.catalog.Now(ctx)
	if err != nil {
		return err
	}
	if err := e.publish(ctx); err != nil {
		return err
	}
	if err := e.checkPositions(ctx); err != nil && !errors.Is(err, catalog.ErrNotFound) { // judge reports an unknown stream
		return err
	}
	unseen, err := e.unseenRows(ctx) // before the search, which misses the rows that a salvage appends meanwhile
	if err != nil {
		return err
	}
	if e.found, err = e.searcher.Find(ctx, e.search); err != nil {
		return err
	}
	e.found.AddUnseen(unseen)
	e.commit.Search = erasure.Search{Digest: e.digest(), Began: began, LimitedTo: e.limitedTo, Reviewed: e.q.KeepReviewed}
	if err := e.judge(ctx); err != nil {
		return err
	}
	if e.q.DryRun {
		return nil
	}
	if err := e.checkUnprotected(ctx); err != nil { // the search may have taken long
		return err
	}
	return e.searcher.Commit(ctx, e.found, &e.commit)
}

// unseenRows returns the acknowledged rows that may be of a selected stream, but are not in the log.
// A position can name none of them.
func (e *erasing) unseenRows(ctx context.Context) (unseen []erasesearch.Unchecked, _ error) {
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
			unseen = append(unseen, erasesearch.Unchecked{First: f.LastSafePos().Next(), Rows: 1, Reason: reason})
		}
	}
	quarantined, err := e.quarantinedRows(ctx, selects, failovers)
	if err != nil {
		return nil, err
	}
	unseen = append(unseen, quarantined...)
	err = e.localView().CheckPrefixLosses(ctx, segment.Pos{}, segment.Pos{}, selects)
	if errors.Is(err, coldload.ErrLost) {
		return append(unseen, erasesearch.Unchecked{Rows: 1, Reason: err.Error()}), nil
	}
	return unseen, err
}
