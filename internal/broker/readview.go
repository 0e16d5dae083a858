package broker

import (
	"context"
	"errors"
	"strings"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/recovery/storedend"
	"github.com/strandline/strandline/segment"
)

// The types of chainread that are part of a session's methods.
type (
	Row        = chainread.Row
	Range      = chainread.Range
	BareSeq    = chainread.BareSeq
	Filter     = chainread.Filter
	Origin     = chainread.Origin
	Start      = chainread.Start
	RemoteRead = chainread.RemoteRead
	Upstream   = chainread.Upstream
	OwnerError = chainread.OwnerError
)

// newRowReader requires the broker's other parts.
func (b *Broker) newRowReader() *chainread.Reader {
	r := &chainread.Reader{
		Catalog: b.catalog, Bucket: b.reader, Erasures: b.erasures, Mirror: b.mirror, Streams: b.streams, Outcomes: b.outcomes, Topics: &b.prefix,
		LogOf:     func(c segment.Chain) chainread.Log { return b.LogOf(c).disk() },
		Newest:    func() chainread.View { return *b.current.Load().localView() },
		ShardsIn:  func(ctx context.Context, e segment.Epoch) (uint32, error) { return b.current.Load().shardsIn(ctx, e) },
		HoldLimit: b.HoldLimit, Poll: b.opts.FollowPoll, Delays: b.Delays, DeletedWithin: b.deletedWithin, MayLag: b.role == RoleCommand,
	}
	if b.catalog != nil {
		r.Ends = storedend.New(b.catalog, b.parts.Classes)
		r.Ends.Delays = b.Delays
	}
	r.Share(b.opts.heap())
	return r
}

func (l Log) disk() chainread.Log {
	if !l.Exists() {
		return chainread.Log{}
	}
	return chainread.Log{Chain: l.chain, Term: l.term, Disk: l.epoch.writer}
}

// SubscribeVisible is chainread.Reader.SubscribeVisible for this log.
func (l Log) SubscribeVisible(ctx context.Context, stream string, signal func()) (*chainread.Subscription, error) {
	return l.epoch.rows.SubscribeVisible(ctx, l.disk(), stream, signal)
}

// localView reads without asking another process.
func (e *epoch) localView() *chainread.View {
	return &chainread.View{Reader: e.rows, Epoch: e.number, Shards: e.shards, Disk: e.writer}
}

// view asks other writers with the caller's token, if the session may do that.
func (s *Session) view() *chainread.View {
	v := s.localView()
	v.OwnerFailed = s.fallback
	if s.asksOwners() {
		v.Owners = owners{s.peers, &s.caller}
	}
	return v
}

func (s *Session) noteOpen(chainread.OpenTransaction) { s.stoppedAtOpen.Store(true) }

// owners implements chainread.Owners.
type owners struct {
	peers  *peers
	caller *Caller
}

func (o owners) Recent(ctx context.Context, c segment.Chain) string {
	return o.peers.recentOwner(ctx, c)
}

func (o owners) Read(ctx context.Context, owner string, read RemoteRead) (Upstream, error) {
	owner = strings.TrimSuffix(owner, "/")
	if o.peers.silent(ctx, owner) {
		return nil, errOwnerSilent
	}
	watched, stop := o.peers.whileOwner(ctx, read.Chain, owner)
	up, err := o.peers.remote.Read(watched, owner, *o.caller, read)
	if err != nil {
		stop()
		return nil, causeOf(err)
	}
	return &watchedUpstream{up, stop}, nil
}

// watchedUpstream stops watching its owner when it is closed.
type watchedUpstream struct {
	Upstream
	stop func()
}

func (u *watchedUpstream) Next() (row Row, err error) {
	row, err = u.Upstream.Next()
	if err != nil {
		return row, causeOf(err)
	}
	return row, nil
}

func (u *watchedUpstream) Close() {
	u.Upstream.Close()
	u.stop()
}

// causeOf drops the advice of an *UnreachableError, which is for requests that change something.
func causeOf(err error) error {
	if failed, ok := errors.AsType[*UnreachableError](err); ok {
		return failed.Cause
	}
	return err
}
