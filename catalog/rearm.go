package catalog

import (
	"time"
)

// RearmClearsError reports whether scheduling a marker with this delay clears its last error. The delay
// replaces the pending retry, so no run could clear the error until then. The count of attempts is kept,
// and a task that fails again resumes its backoff. A trim-check keeps its due time, and thus its retry.
func RearmClearsError(d Duty, delay time.Duration) bool {
	return delay > 0 && d != DutyTrimCheck
}
