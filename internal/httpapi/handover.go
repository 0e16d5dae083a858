package httpapi

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/localtier"
)

// redirectsHere reports whether err names this writer as the owner. The catalog names an automatic
// writer just before it serves a shard, and just after it has released one.
func (s *server) redirectsHere(err error) bool {
	var refusal *localtier.NotOwnerError
	return s.AutoAddress != "" && errors.As(err, &refusal) && refusal.Owner == s.AutoAddress
}

// acrossHandover repeats try while it would redirect the client to this writer.
func (s *server) acrossHandover(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		if err := try(); !s.redirectsHere(err) {
			return err
		}
		if time.Since(began) > holdTime || sleep(ctx, holdPoll) != nil {
			return &peerError{cause: errors.New("the shard's handover has not finished")}
		}
	}
}
