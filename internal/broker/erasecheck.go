package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// ErrNoTopic means that an erasure has selected a topic that does not exist.
var ErrNoTopic = errors.New("no such topic")

func (q *Erase) check() error {
	given := 0
	for _, isSet := range []bool{q.Stream != "", q.Topic != "", q.Prefix != nil} {
		if isSet {
			given++
		}
	}
	switch {
	case given != 1:
		return fmt.Errorf("%w: select exactly one of stream, prefix and topic", ErrInvalid)
	case q.NewMatch == nil && len(q.Positions) == 0:
		return fmt.Errorf("%w: there is nothing to match; give a field, a text, a key or a position", ErrInvalid)
	case q.Prefix != nil && len(q.Positions) > 0:
		return fmt.Errorf("%w: a position names a row of one stream or topic; select that instead of a prefix", ErrInvalid)
	case q.Show != nil && !q.DryRun:
		return fmt.Errorf("%w: only a dry run can show the rows", ErrInvalid)
	case q.KeepReviewed && q.Reference == "":
		return fmt.Errorf("%w: to keep reviewed rows, give the reference or the ID of the receipt that lists them", ErrInvalid)
	}
	if err := erasure.CheckReference(q.Reference); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}

// check authorises the request, and turns it into a search.
func (e *erasing) check(ctx context.Context) error {
	rights, err := e.Rights(access.Admin)
	if err != nil {
		return err
	}
	if err := e.q.check(); err != nil {
		return err
	}
	q := &e.q
	e.search = erasesearch.Search{NewMatch: q.NewMatch, Values: q.Values, ByKeyOnly: q.ByKeyOnly && len(q.Positions) == 0}
	e.search.NeedsPartition = (q.HasKeys || q.ByKeyOnly) && q.Topic == ""
	switch {
	case q.Stream != "":
		e.selection = erasure.SelectionOf("stream", q.Stream)
		err = e.selectStream(rights)
	case q.Topic != "":
		e.selection = erasure.SelectionOf("topic", q.Topic)
		err = e.selectTopic(ctx, rights)
	default:
		e.selection = erasure.SelectionOf("prefix", *q.Prefix)
		err = e.selectPrefix(rights)
	}
	if err != nil {
		return err
	}
	if err := e.checkMayShow(); err != nil {
		return err
	}
	if e.trimmer == nil || e.streams == nil {
		return ErrCannotDelete
	}
	e.commit.Request = e.NewReceipt(erasure.KindErase, q.Reference, e.selection)
	err = e.checkUnprotected(ctx)
	if q.DryRun && errors.Is(err, streamops.ErrProtected) {
		e.refusal = err.Error()
		return nil
	}
	return err
}

// checkMayShow follows the selection. A token has the same streams in each of its scopes.
func (e *erasing) checkMayShow() error {
	if e.q.Show == nil {
		return nil
	}
	_, err := e.Rights(access.Read)
	return err
}

func (e *erasing) checkUnprotected(ctx context.Context) error {
	if e.q.Stream != "" {
		return streamops.CheckStreamUnprotected(ctx, e.State(), e.q.Stream)
	}
	return streamops.CheckPrefixesUnprotected(ctx, e.State(), e.search.Prefixes)
}

func (e *erasing) selectPrefix(rights access.Rights) error {
	if err := streamops.CheckPrefix(*e.q.Prefix); err != nil {
		return err
	}
	if e.search.Prefixes = rights.Streams.Within(*e.q.Prefix); len(e.search.Prefixes) == 0 {
		return e.CheckStream(rights, access.Admin, *e.q.Prefix)
	}
	e.limitedTo = tokenLimit(*e.q.Prefix, e.search.Prefixes)
	return nil
}

func (e *erasing) selectStream(rights access.Rights) error {
	if err := e.CheckStream(rights, access.Admin, e.q.Stream); err != nil {
		return err
	}
	if err := segment.CheckStream(e.q.Stream); err != nil {
		return err
	}
	e.search.Stream, e.named = e.q.Stream, []string{e.q.Stream}
	for i, text := range e.q.Positions {
		p, err := ParsePosition("position", text, e.number)
		if err != nil {
			return invalidPosition(i, "use a seq from 1, EPOCH.SEQ, or a token like e1.t3.4711")
		}
		if text == "" {
			return invalidPosition(i, "it is empty")
		}
		e.search.Positions = append(e.search.Positions, p.Pos)
		e.noteForCheck(p)
	}
	return nil
}

// invalidPosition does not quote the text, which may be a value that was meant for another field.
func invalidPosition(index int, advice string) error {
	return fmt.Errorf("%w: entry %d in the list of positions is invalid: %s", ErrInvalid, index+1, advice)
}

// noteForCheck keeps the last position of each epoch, term and form. If that is in the history, so are the earlier ones.
func (e *erasing) noteForCheck(p Position) {
	termOf := func(p Position) segment.Term {
		if p.Token == nil {
			return 0
		}
		return p.Token.Term
	}
	i := slices.IndexFunc(e.toCheck, func(o Position) bool { return o.Epoch == p.Epoch && o.Bare == p.Bare && termOf(o) == termOf(p) })
	if i < 0 {
		e.toCheck = append(e.toCheck, p)
	} else if e.toCheck[i].Seq < p.Seq {
		e.toCheck[i] = p
	}
}

// checkPositions refuses a position that may name another row than the caller has seen.
func (e *erasing) checkPositions(ctx context.Context) error {
	for _, p := range e.toCheck {
		if err := e.checkToken(ctx, e.q.Stream, p); err != nil {
			return err
		}
		if err := e.checkBarePosition(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// checkBarePosition applies the rule of a trim: a seq alone is ambiguous while an earlier epoch has rows.
func (e *erasing) checkBarePosition(ctx context.Context, p Position) error {
	err := checkBareTrim(ctx, e.catalog, e.q.Stream, p)
	if errors.Is(err, ErrInvalid) {
		return fmt.Errorf("%w: seq %d is ambiguous, because stream %q has rows in earlier epochs; nothing was erased: give EPOCH.SEQ or a token", ErrInvalid, p.Seq, e.q.Stream)
	}
	return err
}

func (e *erasing) selectTopic(ctx context.Context, rights access.Rights) error {
	topics, err := e.TopicPrefix(ctx)
	if err != nil {
		return err
	}
	name := e.q.Topic
	if err := topics.CheckName(name); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err := e.CheckStream(rights, access.Admin, topics.Stream(name, 0)); err != nil { // before its existence is revealed
		return err
	}
	found, err := topics.LoadAdmission(ctx, e.State(), name)
	if err != nil {
		return err
	}
	e.search.Prefixes, e.search.OnlyPartitions = rights.Streams.Within(topics.Streams(name)), true
	if found.Partitions == 0 {
		return e.unlessErasedBefore(ctx, fmt.Errorf("%w: %q; see strandline topics list", ErrNoTopic, name), e.selection)
	}
	for partition := range found.Partitions {
		stream := topics.Stream(name, partition)
		if err := e.CheckStream(rights, access.Admin, stream); err != nil {
			return err
		}
		e.named = append(e.named, stream)
	}
	return e.parseOffsets()
}

func (e *erasing) parseOffsets() error {
	e.search.Offsets = map[string][]int64{}
	for i, text := range e.q.Positions {
		partitionText, offsetText, _ := strings.Cut(text, ":")
		partition, partitionErr := strconv.ParseUint(partitionText, 10, 31)
		offset, offsetErr := strconv.ParseUint(offsetText, 10, 63)
		if errors.Join(partitionErr, offsetErr) != nil {
			return invalidPosition(i, "use PARTITION:OFFSET, such as 3:4711")
		}
		if partition >= uint64(len(e.named)) {
			return invalidPosition(i, fmt.Sprintf("the topic's partitions are 0 to %d", len(e.named)-1))
		}
		stream := e.named[partition]
		e.search.Offsets[stream] = append(e.search.Offsets[stream], int64(offset))
	}
	return nil
}
