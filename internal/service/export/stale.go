package export

import (
	"errors"

	"github.com/strandline/strandline/internal/service/exportsource"
)

// ErrStale means that exported rows no longer match the deployment; see Options.SkipExpired.
var ErrStale = errors.New("the files may hold rows that the deployment no longer has")

func (r *run) noteStale(found []exportsource.Stale) error {
	r.report.Stale = append(r.report.Stale, found...)
	for _, stale := range found {
		r.options.Warn(stale.Message)
	}
	if r.options.SkipExpired {
		return nil
	}
	return ErrStale
}
