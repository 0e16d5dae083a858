package cli

import (
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/export"
	"github.com/strandline/strandline/segment"
)

// positionFlag also accepts the spelling in exported files, which servers do not know.
type positionFlag string

func (p *positionFlag) String() string { return string(*p) }
func (*positionFlag) Type() string     { return "string" }

func (p *positionFlag) Set(text string) error {
	*p = positionFlag(export.PlainPosition(text))
	return nil
}

// position reads a position of one of the epochs. A bare seq is in the given one.
func position(tops []catalog.Topology, epoch segment.Epoch, flag, text string) (broker.Position, error) {
	p, err := broker.ParsePosition(flag, text, epoch)
	switch {
	case err != nil:
		return p, badPosition(flag, text)
	case text != "" && isUnknownEpoch(tops, p.Epoch):
		return p, usage("%s %s: there is no epoch %d; see strandline topology show", flag, text, p.Epoch)
	}
	return p, nil
}

// isUnknownEpoch is false for an epoch that a restore skipped, because its positions are reported as forked.
func isUnknownEpoch(tops []catalog.Topology, e segment.Epoch) bool {
	_, beforeRestore := catalog.RestoreAfter(tops, e)
	return len(tops) > 0 && catalog.EpochIn(tops, e) == nil && !beforeRestore
}

func badPosition(flag, text string) error {
	return usage("%s %q: use SEQ, EPOCH.SEQ or a token like e1.t3.4711; seqs start at 1", flag, text)
}

// checkPosition validates a position that a server will interpret.
func checkPosition(flag, text string) error {
	_, err := position(nil, 1, flag, text)
	return err
}

// start is --from. Unlike any other position it may have seq 0, which means the start of the epoch.
func (r *readFlags) start() string {
	if r.from == "0" && r.streams {
		return "" // a shard starts at its oldest retained row
	}
	if r.from == "0" {
		return "1"
	}
	if epoch, ok := strings.CutSuffix(r.from, ".0"); ok && !strings.HasPrefix(epoch, "e") {
		return epoch + ".1"
	}
	return r.from
}

// rangeIn returns the rows that the flags select.
func (r *readFlags) rangeIn(tops []catalog.Topology, epoch segment.Epoch) (broker.Range, error) {
	from, fromErr := position(tops, epoch, "--from", r.start())
	to, toErr := position(tops, epoch, "--to", r.to)
	err := firstOf(fromErr, toErr)
	if err == nil && r.to != "" && to.Less(from.Pos) {
		err = usage("--to %s is before --from %s; swap them", to.Pos, from.Pos)
	}
	want := broker.Range{
		From: from.Pos, Token: from.Token, To: to.Pos, Limit: r.limit, Since: r.since, Until: r.until, FromEnd: r.fromEnd, Tail: r.tail,
		BareFrom: from.BareSeq(), BareTo: to.BareEnd(), Filter: r.brokerFilter(), Published: r.published,
	}
	if err != nil || r.after == "" {
		return want, err
	}
	after, err := broker.ParseRange("", r.after, "", epoch)
	if err == nil && isUnknownEpoch(tops, after.From.Epoch) {
		err = usage("--after %s: there is no epoch %d; see strandline topology show", r.after, after.From.Epoch)
	}
	want.From, want.Token, want.BareFrom, want.Resumed = after.From, after.Token, after.BareFrom, true
	return want, err
}
