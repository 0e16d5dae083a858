package dbsession

import (
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// Outcome follows one change through the attempts of Run. Work that reports a separate result for
// each of its items needs one per item.
type Outcome struct {
	mayHaveApplied bool
}

// Note records the result of an attempt.
func (o *Outcome) Note(err error) {
	if err == nil || errors.Is(err, catalog.ErrAmbiguous) {
		o.mayHaveApplied = true
	}
}

// Final returns the error to report. If an attempt may have taken effect, an outage becomes
// catalog.ErrAmbiguous, because callers take catalog.ErrUnavailable to mean that nothing happened.
func (o *Outcome) Final(err error) error {
	hidesOutcome := errors.Is(err, catalog.ErrUnavailable) && !errors.Is(err, catalog.ErrAmbiguous)
	if o.mayHaveApplied && hidesOutcome {
		return fmt.Errorf("%w: the change may have been made, but it could not be confirmed: %s", catalog.ErrAmbiguous, err.Error())
	}
	return err
}
