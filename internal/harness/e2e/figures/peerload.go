//go:build unix

package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/segment"
)

const (
	peerRowBytes = 256
	// rowMark begins each row and occurs nowhere else, so that rows can be counted in any server's format.
	rowMark = '~'
	// readBatches is how many appends each stream has when it is read.
	readBatches = 10
)

type peerWork int

const (
	viaSocket peerWork = iota // appends on a connection for each caller
	viaClient                 // the same, but Strandline's callers share one Go client
	reading
	following
)

// peerLoad is a closed loop of callers, who use the streams in turn.
type peerLoad struct {
	work                    peerWork
	streams, callers, batch int
}

// stream is the same for all appending loads with as many streams, so that those are created once.
func (l peerLoad) stream(turn int) string {
	return fmt.Sprintf("of%d-%d", l.streams, turn%l.streams)
}

// round is the result of a load. The delays are a follower's medians, in seconds.
type round struct {
	rows                  int
	cost                  *cost
	sinceSent, sinceAcked float64
}

func (r round) rate() float64       { return float64(r.rows) / r.cost.wall }
func (r round) putsPerRow() float64 { return float64(r.cost.Writes) / float64(r.rows) }

// rowSource makes rows of random hexadecimal digits, which compress to about half.
type rowSource []byte

func newRowSource() rowSource { return hex.AppendEncode(nil, randomBytes(4<<20)) }

func (s rowSource) appendRow(to []byte) []byte {
	return append(append(to, rowMark), s[rand.IntN(len(s)-peerRowBytes):][:peerRowBytes-1]...)
}

// step is one call of a caller. It returns the number of rows.
type step func(turn int) (int, error)

// drive gives each caller a connection, and runs their steps while more allows it. It reports the rows and the time.
func (s *streamServer) drive(ctx context.Context, callers int, more func(done int) bool, newStep func(*peerConn) step) (r round, err error) {
	var conns []*peerConn
	defer func() {
		for _, c := range conns {
			err = errors.Join(err, c.Close())
		}
	}()
	for range callers {
		c, err := s.dial(ctx)
		if err != nil {
			return r, err
		}
		conns = append(conns, c)
	}
	var turns, rows atomic.Int64
	r.cost, err = s.site.measure(nil, func() error {
		var g errgroup.Group
		for _, c := range conns {
			call := newStep(c)
			g.Go(func() error {
				for turn := int(turns.Add(1) - 1); more(turn); turn = int(turns.Add(1) - 1) {
					n, err := call(turn)
					if err != nil {
						return err
					}
					rows.Add(int64(n))
				}
				return nil
			})
		}
		return g.Wait()
	})
	r.rows, r.cost.steady, r.cost.peak = int(rows.Load()), true, highWater(s.pid)
	return r, err
}

// appender returns the steps of an appending load. It counts the rows of the first stream for verify.
func (s *streamServer) appender(ctx context.Context, l peerLoad) func(*peerConn) step {
	names, acked := make([]string, l.streams), s.acked[l.streams]
	for i := range names {
		names[i] = l.stream(i)
	}
	return func(c *peerConn) step {
		send := func(stream string) error { return s.protocol.append(c, stream, l.batch) }
		if l.work == viaClient && s.client != nil {
			row := make([]segment.Row, 1)
			send = func(stream string) error {
				row[0].Payload = s.rows.appendRow(row[0].Payload[:0])
				_, err := s.client.Append(ctx, stream, row, client.AppendOptions{})
				return err
			}
		}
		return func(turn int) (int, error) {
			if turn%l.streams == 0 {
				acked.Add(int64(l.batch))
			}
			return l.batch, send(names[turn%l.streams])
		}
	}
}

// fill creates a load's streams with their first rows, unless they exist.
func (s *streamServer) fill(ctx context.Context, l peerLoad) error {
	if s.acked[l.streams] != nil {
		return nil
	}
	s.acked[l.streams] = new(atomic.Int64)
	callers, once := min(l.streams, 256), func(done int) bool { return done < l.streams }
	_, err := s.drive(ctx, callers, once, func(c *peerConn) step {
		return func(turn int) (int, error) { return 0, s.protocol.create(c, l.stream(turn)) }
	})
	if err != nil {
		return err
	}
	passes := 1
	if l.work == reading {
		passes = readBatches
	}
	for range passes {
		if _, err := s.drive(ctx, callers, once, s.appender(ctx, l)); err != nil {
			return err
		}
	}
	return s.settle(ctx)
}

// run measures one round. It then lets the server finish its background work, so that no other round pays for that.
func (s *streamServer) run(ctx context.Context, l peerLoad) (r round, err error) {
	var ended atomic.Bool
	defer time.AfterFunc(time.Duration(s.site.scale*float64(time.Second)), func() { ended.Store(true) }).Stop()
	inTime := func(done int) bool { return done < l.callers || !ended.Load() }
	switch l.work {
	case reading:
		r, err = s.drive(ctx, l.callers, inTime, func(*peerConn) step {
			return func(turn int) (int, error) { return s.readExactly(ctx, l.stream(turn), readBatches*l.batch) }
		})
	case following:
		r, err = s.followRound(ctx, l, inTime)
	default:
		r, err = s.drive(ctx, l.callers, inTime, s.appender(ctx, l))
	}
	if err != nil {
		return r, err
	}
	return r, s.settle(ctx)
}

// followRound appends every 2 to 4 ms, and waits until a follower has each row.
func (s *streamServer) followRound(ctx context.Context, l peerLoad, inTime func(int) bool) (round, error) {
	ctx, stop := context.WithCancelCause(ctx)
	var follower errgroup.Group
	defer func() { stop(nil); _ = follower.Wait() }() // its error is the cause of ctx
	arrived := make(chan time.Time, 1)
	follower.Go(func() error {
		err := s.protocol.follow(ctx, s, l.stream(0), func(rows int) {
			for range rows {
				select {
				case arrived <- time.Now():
				case <-ctx.Done():
				}
			}
		})
		stop(errors.Join(errors.New("the follower has stopped"), err))
		return nil
	})
	next := func() (time.Time, error) {
		select {
		case at := <-arrived:
			return at, nil
		case <-ctx.Done():
			return time.Time{}, context.Cause(ctx)
		}
	}
	for range s.acked[l.streams].Load() {
		if _, err := next(); err != nil {
			return round{}, err
		}
	}
	var sinceSent, sinceAcked []float64
	r, err := s.drive(ctx, 1, inTime, func(c *peerConn) step {
		send := s.appender(ctx, l)(c)
		return func(turn int) (int, error) {
			child.Pause(ctx, 2*time.Millisecond+rand.N(2*time.Millisecond))
			sent := time.Now()
			if _, err := send(turn); err != nil {
				return 0, err
			}
			acked := time.Now()
			at, err := next()
			sinceSent, sinceAcked = append(sinceSent, at.Sub(sent).Seconds()), append(sinceAcked, at.Sub(acked).Seconds())
			return 1, err
		}
	})
	if err != nil {
		return r, err
	}
	r.sinceSent, r.sinceAcked = median(sinceSent), median(sinceAcked)
	return r, nil
}

// verify reads the load's first stream, which must have every acknowledged row once.
func (s *streamServer) verify(ctx context.Context, l peerLoad) error {
	_, err := s.readExactly(ctx, l.stream(0), int(s.acked[l.streams].Load()))
	return err
}

func (s *streamServer) readExactly(ctx context.Context, stream string, want int) (int, error) {
	rows, err := s.protocol.count(ctx, s, stream)
	if err != nil {
		return 0, err
	}
	if rows != want {
		return 0, fmt.Errorf("stream %s has %d rows, want %d", stream, rows, want)
	}
	return rows, nil
}
