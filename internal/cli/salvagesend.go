package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// maxUnconfirmedBytes bounds the rows that a salvageSender keeps in memory.
const maxUnconfirmedBytes = 8 << 20

// salvageSender appends to one shard. With ack=shared each append would cost an upload, so it uses
// the owner's default, and later repeats many appends with ack=shared.
type salvageSender struct {
	owner       *client.Client
	unconfirmed []salvagedAppend // all accepted in the term of last
	last        client.Appended
	bytes       int
}

type salvagedAppend struct {
	stream  string
	rows    []segment.Row
	options client.AppendOptions
	request stranded.SalvageRequest // overrides options.IfLast
}

func (s *salvageSender) send(ctx context.Context, stream string, rows []segment.Row, o client.AppendOptions) (got client.Appended, err error) {
	a := salvagedAppend{stream, make([]segment.Row, len(rows)), o, stranded.ParseSalvageRequest(o.IfLast)}
	size := 0
	for i := range rows {
		a.rows[i], size = rows[i].Clone(), size+len(rows[i].Txn)+len(rows[i].Payload)
	}
	follows := len(s.unconfirmed) > 0 && s.bytes < maxUnconfirmedBytes
	if follows {
		inTerm := a
		inTerm.request.Owner = &stranded.OwnerTerm{Epoch: s.last.Epoch, Term: s.last.Term}
		got, err = inTerm.sendTo(ctx, s.owner)
	}
	if !follows || errors.Is(err, client.ErrCondition) {
		if err = s.confirm(ctx); err == nil {
			got, err = a.sendTo(ctx, s.owner)
		}
	}
	if err == nil {
		s.unconfirmed, s.last, s.bytes = append(s.unconfirmed, a), got, s.bytes+size
	}
	return got, err
}

// confirm returns once all appends are in the bucket. An owner stores those that it lacks.
func (s *salvageSender) confirm(ctx context.Context) error {
	for _, a := range s.unconfirmed {
		a.options.Ack = client.AckShared
		_, err := a.sendTo(ctx, s.owner)
		seq, refused := errors.AsType[*localtier.SequenceError](asSequence(err, localtier.Producer{Sequence: a.options.Sequence}))
		if err != nil && (!refused || !seq.Taken()) {
			// The cause is not wrapped, because salvage would take it for the result of its current append.
			return fmt.Errorf("salvaged rows of stream %q may not be in the bucket; run salvage again: %s", a.stream, err.Error())
		}
	}
	s.unconfirmed, s.bytes = nil, 0
	return nil
}

func (a *salvagedAppend) sendTo(ctx context.Context, owner *client.Client) (client.Appended, error) {
	o := a.options
	o.IfLast = a.request.String()
	return owner.Append(ctx, a.stream, a.rows, o)
}
