package undelete

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// fillPrefix publishes slots that each have one row of every stream, and returns the rows by stream.
func (s *site) fillPrefix(prefix string, streams, slots int) map[string][]segment.Row {
	rows := map[string][]segment.Row{}
	for slot := range slots {
		for i := range streams {
			name := fmt.Sprint(prefix, i)
			row := segment.Row{Time: int64(slot + 1), Payload: []byte(name)}
			must(s.http.Append(s.ctx, name, []segment.Row{row}, client.AppendOptions{Ack: client.AckLocal, ExactTimes: true}))
			rows[name] = append(rows[name], row)
		}
		check(s.http.Flush(s.ctx))
	}
	return rows
}

func (s *site) deletePrefix(prefix string) {
	must(s.http.DeletePrefix(s.ctx, prefix, client.DeleteOptions{}))
}

// countGets counts the reads of the backup.
func (s *site) countGets(o *Options) *atomic.Int64 {
	var gets atomic.Int64
	o.Backup = &backup.Destination{Store: must(objstore.New(faultstore.Wrap(s.vault.Driver(), func(c faultstore.Call) faultstore.Fault {
		if c.Op == objstore.OpGet {
			gets.Add(1)
		}
		return faultstore.Fault{}
	}), objstore.Config{}))}
	return &gets
}

func TestDeletedPrefixReturnsInOnePass(t *testing.T) {
	s := newSite(t)
	rows := s.fillPrefix("jobs/", 20, 3)
	s.append("jobs2", segment.Row{Time: 1})
	s.snapshot()
	one := s.options("jobs/0", "copy")
	getsForOne := s.countGets(&one)
	must(Stream(s.ctx, s.http, one))
	o := s.options("jobs/", "")
	_, err := Prefix(s.ctx, s.http, o)
	s.wantError(err, ErrNothingToRestore, "--at")

	s.deletePrefix("jobs")
	gets := s.countGets(&o)
	got := must(Prefix(s.ctx, s.http, o))
	if got.CopiedRows != 60 || got.Streams.Restored != 20 || gets.Load() > 2*getsForOne.Load() {
		t.Errorf("got %+v and %+v with %d reads; one stream takes %d", got, got.Streams, gets.Load(), getsForOne.Load())
	}
	if again := must(Prefix(s.ctx, s.http, o)); !again.AlreadyRestored || again.Streams.Restored != 20 {
		t.Errorf("a second run: %+v", again)
	}
	for name, want := range rows {
		s.wantRows(name, want...)
	}
	if live := must(prefixJob{newJob(s.options("jobs2", "")), s.http}.liveStreams(s.ctx)); len(live) > 0 {
		t.Errorf("also restored %v", live)
	}
	if left := must(s.http.Cursors(s.ctx, "")); len(left) > 0 {
		t.Errorf("cursors remain: %v", left)
	}
}

func TestRefusedStreamsDoNotStopAPrefix(t *testing.T) {
	s := newSlowSite(t)
	rows := s.fillPrefix("k/", 4, 1)
	s.createTopic("orders", 1)
	s.produce(s.kafka(), "orders", 0, "a")
	s.snapshot()
	must(s.http.Delete(s.ctx, "k/0"))
	must(s.http.Purge(s.ctx, "k/1"))
	must(s.http.Delete(s.ctx, "k/2"))
	other := segment.Row{Time: 9}
	s.append("k/2", other)

	got := must(Prefix(s.ctx, s.http, s.options("k/", ""))).Streams
	want := []Refusal{{"k/1", "--include-purged"}, {"k/2", "--as"}, {"k/orders/0", "--topic"}}
	matches := func(a, b Refusal) bool { return a.Stream == b.Stream && strings.Contains(a.Reason, b.Reason) }
	if got.Restored != 1 || got.Unchanged != 1 || !slices.EqualFunc(got.Refused, want, matches) {
		t.Errorf("got %+v", got)
	}
	s.wantRows("k/0", rows["k/0"]...)
	s.wantRows("k/2", other)
	s.wantRows("k/3", rows["k/3"]...)
}

func TestInterruptedPrefixKeepsItsSnapshot(t *testing.T) {
	s := newSlowSite(t)
	rows := s.fillPrefix("jobs/", 3, 4)
	before := s.snapshot()
	o := s.options("jobs/", "copy/")
	o.batchBytes = 2 * rowOverhead
	if _, err := Prefix(s.killAt(&o, "progress"), s.http, o); err == nil || !strings.Contains(err.Error(), "interrupted") {
		t.Fatalf("not interrupted: %v", err)
	}
	s.deletePrefix("jobs/")
	s.snapshot()
	_, err := Prefix(s.ctx, s.http, s.options("jobs/", "other/"))
	s.wantError(err, ErrNotInSnapshot, "--snapshot "+before.ID)
	if got := must(Prefix(s.ctx, s.http, o)); got.Rows != 12 || got.CopiedRows == 12 || got.Snapshot != before.ID {
		t.Fatalf("got %+v", got)
	}
	for name, want := range rows {
		s.wantRows("copy/"+strings.TrimPrefix(name, "jobs/"), want...)
	}
}
