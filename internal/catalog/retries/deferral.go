package retries

import (
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
)

const (
	// DeferredPrefix starts the last error of a task that waits for other work and has not failed.
	DeferredPrefix = "deferred: "
	// OverduePrefix starts the last error of a deferred task that has waited too long.
	OverduePrefix = DeferredPrefix + "overdue: "
	// overdueAttempts takes at least 17 minutes with the default backoffs. The due time cannot show
	// how long a task has waited, because each deferral moves it.
	overdueAttempts = 10
)

// Deferral returns the error to store for a task that waits for other work.
func Deferral(m catalog.Marker, cause error) error {
	if m.Attempts >= overdueAttempts {
		return Overdue(cause)
	}
	return fmt.Errorf("%s%w", DeferredPrefix, cause)
}

// Overdue returns the error to store for a waiting task that should have finished by now.
func Overdue(cause error) error { return fmt.Errorf("%s%w", OverduePrefix, cause) }

// IsFailure reports whether a task's last error is neither empty nor a deferral.
func IsFailure(lastError string) bool {
	return lastError != "" && !strings.HasPrefix(lastError, DeferredPrefix)
}
