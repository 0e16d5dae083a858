package topic

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
)

// outagePoll is how soon a waiting request notices that an outage has begun.
const outagePoll = 100 * time.Millisecond

// ErrOutage fails a request that needs the catalog while appends continue without it. It is also catalog.ErrUnavailable.
var ErrOutage = fmt.Errorf("%w: this request needs the database, which is not responding; retry, or see strandline status", catalog.ErrUnavailable)

// UntilOutage returns a context that ends with ErrOutage once inOutage reports true, which may be at once.
// A connection serves its requests in order, so one that waited for the catalog would hold up the batches after it.
func UntilOutage(ctx context.Context, inOutage func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var check func()
	check = func() {
		switch {
		case ctx.Err() != nil:
		case inOutage():
			cancel(ErrOutage)
		default:
			time.AfterFunc(outagePoll, check)
		}
	}
	check()
	return ctx, func() { cancel(nil) }
}
