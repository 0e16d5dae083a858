package localtier_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// sender appends single rows to a site with one shard.
type sender struct {
	*sitetest.Site
	log *localtier.Writer
}

func startSender(x *sitetest.Site) sender {
	return sender{x, x.Start(func(*node.Node, *localtier.Writer, catalog.Topology) []sitetest.Task { return nil }).Log}
}

func (s sender) send(patience time.Duration, o localtier.AppendOptions) error {
	ctx, cancel := context.WithTimeout(s.T.Context(), patience)
	defer cancel()
	_, err := s.log.AppendWith(ctx, "s", []segment.Row{{Payload: []byte("x")}}, o)
	return err
}

func (s sender) sendMany(patience time.Duration, o localtier.AppendOptions) error {
	ctx, cancel := context.WithTimeout(s.T.Context(), patience)
	defer cancel()
	appends := []localtier.StreamAppend{{Stream: "s", Rows: []segment.Row{{Payload: []byte("x")}}, Options: o}}
	s.log.AppendMany(ctx, appends)
	return appends[0].Err
}

// stored counts the rows so far, by appending another.
func (s sender) stored() int {
	return int(sitetest.Must(s.log.Append(s.T.Context(), "last", []segment.Row{{}}, localtier.AckLocal))(s.T).First) - 1
}

var sharedAck = localtier.AppendOptions{Ack: localtier.AckShared, MayRepeat: true}

func TestRetriesDuringAnOutageStoreNothing(t *testing.T) {
	for name, send := range map[string]func(sender, time.Duration, localtier.AppendOptions) error{"one": sender.send, "many": sender.sendMany} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				s := startSender(x)
				x.Must(send(s, time.Minute, sharedAck))
				x.PutsFail.Store(true)
				x.Want(send(s, 5*time.Second, sharedAck), context.DeadlineExceeded)
				for range 4 {
					x.Want(send(s, 5*time.Second, sharedAck), localtier.ErrOverdue)
				}
				x.Want(send(s, time.Second, sharedAck), context.DeadlineExceeded)
				x.PutsFail.Store(false)
				time.Sleep(time.Minute) // no sender is left to see the acknowledgement
				x.Must(send(s, 5*time.Second, sharedAck))
				if got := s.stored(); got != 3 {
					t.Errorf("%d rows are stored, want one before the outage, its first attempt and its last", got)
				}
			})
		})
	}
}

func TestOverdueAppendsHoldUpOnlyTheirKind(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		s, local := startSender(x), localtier.AppendOptions{Ack: localtier.AckLocal, MayRepeat: true}
		x.Must(s.send(time.Minute, local))
		x.PutsFail.Store(true)
		idempotent := localtier.AppendOptions{Ack: localtier.AckShared, MayRepeat: true, Producer: localtier.Producer{ID: "p", Sequence: 1}}
		var patient sync.WaitGroup
		defer patient.Wait()
		patient.Go(func() {
			if err := s.send(time.Hour, idempotent); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(5 * time.Second)
		x.Want(s.send(5*time.Second, sharedAck), localtier.ErrOverdue)
		x.Must(s.send(time.Second, local))
		other := idempotent
		other.Producer.ID = "q"
		x.Want(s.send(5*time.Second, other), context.DeadlineExceeded)
		x.PutsFail.Store(false)
	})
}

func TestSlowBucketRefusesNoPatientSender(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		var delay atomic.Int64
		slow := faultstore.Wrap(x.Bucket, func(faultstore.Call) faultstore.Fault {
			return faultstore.Fault{Before: func() { time.Sleep(time.Duration(delay.Load())) }}
		})
		x.Classes = objstore.Classes{string(segment.ClassStandard): {sitetest.Must(objstore.New(slow, objstore.Config{}))(t)}}
		s := startSender(x)
		x.Must(s.send(time.Minute, sharedAck))
		delay.Store(int64(5 * time.Second))
		defer delay.Store(0)
		x.Must(s.send(time.Minute, sharedAck)) // until one acknowledgement arrives, slow looks like absent
		var senders sync.WaitGroup
		var refused atomic.Int64
		for range 120 {
			senders.Go(func() {
				err := s.send(30*time.Second, sharedAck)
				if errors.Is(err, localtier.ErrOverdue) {
					refused.Add(1)
				} else if err != nil {
					t.Error(err)
				}
			})
			time.Sleep(500 * time.Millisecond)
		}
		senders.Wait()
		if n := refused.Load(); n > 0 {
			t.Errorf("%d of 120 appends were refused", n)
		}
	})
}
