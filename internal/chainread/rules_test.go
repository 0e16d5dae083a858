package chainread_test

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// The stream is a partition, so that the rules for transactions apply too.
const prefix, stream = "topics/t/", "topics/t/0"

type rows = iter.Seq2[broker.Row, error]

// A rule writes rows, and hides some. Every kind of read must return the others, wherever they are.
var rules = map[string]struct {
	write func(d *deployment)
	want  string
	raw   string // what a search wants instead, if that differs
}{
	"plain":   {func(d *deployment) { d.publish("a"); d.append("b c") }, "a b c", ""},
	"trimmed": {func(d *deployment) { d.trimThrough(d.publish("x x")); d.publish("a"); d.append("b") }, "a b", ""},
	"expired": {func(d *deployment) { d.publish("x x"); d.expirePublished(); d.publish("a"); d.append("b") }, "a b", ""},
	"deleted": {func(d *deployment) { d.publish("x"); d.delete(); d.append("a") }, "a", ""},
	"erased":  {func(d *deployment) { d.publish("a"); d.Erase(stream, d.publish("x").Seq); d.append("b") }, "a b", ""},
	"aborted": {func(d *deployment) { d.append("a"); d.transact("x x", (*txn.Update).Abort); d.append("b") }, "a b", "a x x b"},
	"open":    {func(d *deployment) { d.append("a"); d.transact("x", nil); d.append("x") }, "a", "a x x"},
	"committed": {func(d *deployment) {
		d.transact("a b", func(u *txn.Update, p *txn.Producer) { u.Commit(p) })
	}, "a b", ""},
}

// A kind reads the whole stream. Requests of those that are forwarded reach only a live owner.
// A search includes the rows of all transactions.
var kinds = map[string]struct {
	read                       func(context.Context, *broker.Session) rows
	waits, forwarded, searches bool
}{
	"stream":           {read: readStream(broker.Range{})},
	"limit":            {read: readStream(broker.Range{Limit: 3})},
	"tail":             {read: readStream(broker.Range{FromEnd: true, Tail: 3})},
	"since":            {read: readStream(broker.Range{Since: time.Unix(1, 0)})},
	"filter":           {read: readStream(broker.Range{Filter: &matchAll})},
	"filtered tail":    {read: readStream(broker.Range{Filter: &matchAll, FromEnd: true, Tail: 3})},
	"shard":            {read: readShard(broker.Range{})},
	"shard with limit": {read: readShard(broker.Range{Limit: 3})},
	"prefix":           {read: readPrefix(broker.PrefixRead{Prefix: prefix})},
	"prefix by chunk":  {read: readPrefix(broker.PrefixRead{Prefix: prefix, ByChunk: true, Filter: &matchAll})},
	"prefix position":  {read: followPrefix(broker.PrefixFollow{Prefix: prefix})},
	"prefix tail":      {read: followPrefix(broker.PrefixFollow{Prefix: prefix, FromEnd: true, Tail: 3})},
	"prefix cursor":    {read: pullPrefix},
	"prefix follower":  {read: followPrefix(broker.PrefixFollow{Prefix: prefix, Follow: true}), waits: true},
	"follower":         {read: follow, waits: true},
	"cursor":           {read: pullCursor, forwarded: true},
	"shard consumer":   {read: pullConsumer, forwarded: true},
	"stream search":    {read: search(broker.Erase{Stream: stream}), searches: true},
	"prefix search":    {read: search(broker.Erase{Prefix: new(prefix)}), searches: true},
}

// A place is where the last rows are, and which process reads them.
var places = map[string]struct {
	ack    localtier.Ack
	reader func(d *deployment) *broker.Broker
	// searches is false if the process refers an erasure to the owner.
	searches bool
}{
	"own disk":     {localtier.AckLocal, func(d *deployment) *broker.Broker { return d.owner }, true},
	"another disk": {localtier.AckLocal, (*deployment).queryingOwner, false},
	"mirror":       {localtier.AckMirrored, func(d *deployment) *broker.Broker { return d.command(nil) }, false},
	"bucket":       {localtier.AckLocal, func(d *deployment) *broker.Broker { d.writer.Stop(); return d.command(nil) }, true},
}

func TestEveryRuleHoldsInEveryKindOfRead(t *testing.T) {
	for ruleName, rule := range rules {
		for placeName, place := range places {
			check := func(t *testing.T, searches bool, want string) {
				sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
					d := deploy(x, place.ack)
					if searches { // otherwise a prefix is searched as one stream
						d.addDeletedStream(prefix + "1")
					}
					rule.write(d)
					reader := place.reader(d)
					for name, kind := range kinds {
						if kind.searches != searches || kind.forwarded && reader != d.owner {
							continue
						}
						if got, err := collect(t, reader, kind.read); got != want || err != nil {
							t.Errorf("%s: got %q and %v, want %q", name, got, err, want)
						}
					}
				})
			}
			t.Run(ruleName+"/"+placeName, func(t *testing.T) { check(t, false, rule.want) })
			if place.searches { // a search publishes all rows, so it has a deployment of its own
				t.Run(ruleName+"/"+placeName+"/search", func(t *testing.T) { check(t, true, cmp.Or(rule.raw, rule.want)) })
			}
		}
	}
}

func TestNoKindOfReadEndsBeforeTheRowsOfADeadOwner(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		d := deploy(x, localtier.AckLocal)
		d.publish("a")
		d.append("b")
		d.writer.Kill()
		reader := d.command(&httpapi.Remote{Transport: refused{}})
		for name, kind := range kinds {
			if kind.waits || kind.forwarded || kind.searches {
				continue
			}
			if got, err := collect(t, reader, kind.read); !errors.Is(err, chainread.ErrUnpublished) {
				t.Errorf("%s: got %q and %v", name, got, err)
			}
		}
	})
}

type refused struct{}

func (refused) RoundTrip(*http.Request) (*http.Response, error) { return nil, syscall.ECONNREFUSED }

// collect joins the payloads of the rows that arrive within half a minute.
func collect(t *testing.T, b *broker.Broker, read func(context.Context, *broker.Session) rows) (string, error) {
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	var payloads []string
	for row, err := range read(ctx, b.As(broker.Caller{})) {
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return strings.Join(payloads, " "), err
		}
		payloads = append(payloads, string(row.Payload))
	}
	return strings.Join(payloads, " "), nil
}

var matchAll = broker.Filter{NewMatch: func() func(*segment.Row, bool) bool {
	return func(*segment.Row, bool) bool { return true }
}}

func readStream(r broker.Range) func(context.Context, *broker.Session) rows {
	return func(ctx context.Context, s *broker.Session) rows {
		_, rows := s.Read(ctx, stream, r)
		return rows
	}
}

func readShard(r broker.Range) func(context.Context, *broker.Session) rows {
	return func(ctx context.Context, s *broker.Session) rows {
		_, rows := s.ReadShard(ctx, broker.ShardRef{}, r)
		return rows
	}
}

func readPrefix(q broker.PrefixRead) func(context.Context, *broker.Session) rows {
	return func(ctx context.Context, s *broker.Session) rows { return s.ReadPrefix(ctx, q) }
}

func follow(ctx context.Context, s *broker.Session) rows {
	return s.FollowRows(ctx, stream, broker.Range{}, func(broker.Start) {})
}

func pullCursor(ctx context.Context, s *broker.Session) rows {
	return s.PullCursor(ctx, streamops.CursorID{Stream: stream, Name: "c"}, broker.Range{Limit: 100}, 0)
}

func pullConsumer(ctx context.Context, s *broker.Session) rows {
	return s.PullConsumer(ctx, broker.ShardRef{}, "c", 100, 0)
}

// search yields the rows that the dry run of an erasure has tested.
func search(q broker.Erase) func(context.Context, *broker.Session) rows {
	return func(ctx context.Context, s *broker.Session) rows {
		return inBatches(func(send func([][]broker.Row) error) error {
			var tested []broker.Row // one goroutine searches a short stream
			q.DryRun, q.NewMatch = true, func() erasesearch.Match {
				return func(row *segment.Row, _ bool) erasesearch.Verdict {
					tested = append(tested, broker.Row{})
					tested[len(tested)-1].Payload = slices.Clone(row.Payload)
					return erasesearch.Verdict{Matches: true}
				}
			}
			_, err := s.Erase(ctx, q)
			return errors.Join(send([][]broker.Row{tested}), err)
		})
	}
}

var errEnough = errors.New("the test wants no more rows")

// inBatches yields the rows that run sends, and then its error.
func inBatches(run func(send func([][]broker.Row) error) error) rows {
	return func(yield func(broker.Row, error) bool) {
		err := run(func(batch [][]broker.Row) error {
			for _, row := range slices.Concat(batch...) {
				if !yield(row, nil) {
					return errEnough
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(broker.Row{}, err)
		}
	}
}

func followPrefix(q broker.PrefixFollow) func(context.Context, *broker.Session) rows {
	return func(ctx context.Context, s *broker.Session) rows {
		return inBatches(func(send func([][]broker.Row) error) error {
			return s.FollowPrefix(ctx, q, func(batch [][]broker.Row, _ string) error { return send(batch) })
		})
	}
}

func pullPrefix(ctx context.Context, s *broker.Session) rows {
	id := streamops.PrefixCursorID{Prefix: prefix, Name: "p"}
	return inBatches(func(send func([][]broker.Row) error) error {
		for {
			batch, err := s.PullPrefix(ctx, id, broker.PrefixPull{Member: "m", Limit: 100})
			if err != nil || batch.CaughtUp {
				return err
			}
			if batch.Receipt == nil {
				continue
			}
			if err := errors.Join(send(batch.Rows), s.AckPrefix(ctx, id, "m", batch.Receipt.String())); err != nil {
				return err
			}
		}
	})
}

// deployment has one writer.
type deployment struct {
	*sitetest.Site
	writer *sitetest.Writer
	owner  *broker.Broker
	ack    localtier.Ack
}

func deploy(x *sitetest.Site, ack localtier.Ack) *deployment {
	d := &deployment{Site: x, ack: ack}
	if ack == localtier.AckMirrored {
		x.EnableMirror()
	}
	d.startWriter()
	return d
}

func (d *deployment) startWriter() {
	x := d.Site
	topics := sitetest.Must(topic.RecordPrefix(x.T.Context(), x.Node(nil).Catalog, ""))(x.T)
	d.writer = x.Start(func(n *node.Node, log *localtier.Writer, top catalog.Topology) []sitetest.Task {
		log.Topics().Prefix().Set(topics)
		d.owner = sitetest.Must(broker.New(n, broker.RoleWriter, broker.Options{Stopping: x.T.Context().Done()}))(x.T)
		d.owner.Serve(log, top)
		return nil
	})
}

// command returns a process without a writer. remote may be nil.
func (d *deployment) command(remote broker.Remote) *broker.Broker {
	b := sitetest.Must(broker.New(d.Node(nil), broker.RoleCommand, broker.Options{Remote: remote, Stopping: d.T.Context().Done()}))(d.T)
	d.Must(b.Refresh(d.T.Context()))
	return b
}

func (d *deployment) queryingOwner() *broker.Broker {
	return d.command(&httpapi.Remote{Transport: httpapi.InProcess{Handler: httpapi.Handler(httpapi.Deps{Broker: d.owner})}})
}

// append returns the position of the last row.
func (d *deployment) append(payloads string) segment.Pos {
	var rows []segment.Row
	for payload := range strings.FieldsSeq(payloads) {
		rows = append(rows, segment.Row{Time: time.Now().UnixNano(), Payload: []byte(payload)})
	}
	result := sitetest.Must(d.writer.Log.Append(d.T.Context(), stream, rows, d.ack))(d.T)
	return segment.Pos{Epoch: result.Epoch, Seq: result.Last}
}

func (d *deployment) publish(payloads string) segment.Pos {
	last := d.append(payloads)
	d.Must(d.writer.Log.Flush(d.T.Context()))
	return last
}

func (d *deployment) trimThrough(last segment.Pos) {
	sitetest.Must(d.Node(nil).Catalog.TrimStream(d.T.Context(), stream, last.Next()))(d.T)
}

// expirePublished raises the shard's watermark, as its retention does.
func (d *deployment) expirePublished() {
	ctx, cat, chain := d.T.Context(), d.Node(nil).Catalog, segment.Chain{Epoch: 1}
	row := sitetest.Must(cat.Chain(ctx, chain))(d.T)
	sitetest.Must(cat.RaiseWatermark(ctx, catalog.Watermark{Chain: chain, Seq: row.NextSeq - 1, Segment: row.AbsorbedEnd - 1, Term: row.Term}))(d.T)
}

func (d *deployment) addDeletedStream(name string) {
	ctx := d.T.Context()
	sitetest.Must(d.writer.Log.Append(ctx, name, []segment.Row{{Payload: []byte("x")}}, d.ack))(d.T)
	d.Must(d.writer.Log.Flush(ctx))
	sitetest.Must(d.Node(nil).Catalog.DeleteStream(ctx, name))(d.T)
}

func (d *deployment) delete() {
	sitetest.Must(d.Node(nil).Catalog.DeleteStream(d.T.Context(), stream))(d.T)
}

// transact writes rows in a Kafka transaction, which stays open if end is nil.
func (d *deployment) transact(payloads string, end func(*txn.Update, *txn.Producer)) {
	ctx, cat := d.T.Context(), d.Node(nil).Catalog
	p := txn.Producer{Identity: txn.Identity{ID: "p"}, Timeout: time.Hour}
	change := func(edit func(*txn.Update, *txn.Producer)) {
		d.Must(txn.Change(ctx, cat, txn.LaneOf(p.ID), func(_ context.Context, u *txn.Update) error {
			edit(u, &p)
			u.Put(&p)
			return nil
		}))
	}
	change(func(u *txn.Update, p *txn.Producer) {
		u.Begin(p)
		p.Topics = []txn.Topic{{Name: "t", After: map[int32]segment.Pos{0: {}}}}
	})
	batch := topic.Batch{Transaction: uint64(p.Number)}
	for payload := range strings.FieldsSeq(payloads) {
		batch.Records = append(batch.Records, topic.Record{Value: []byte(payload), Time: time.Now().UnixNano()})
	}
	sitetest.Must(sitetest.Must(d.writer.Log.Topics().Enqueue(ctx, stream, "", batch))(d.T).Wait(ctx))(d.T)
	if end != nil {
		change(end)
	}
}
