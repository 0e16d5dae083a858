package broker

import (
	"errors"
	"fmt"

	"github.com/strandline/strandline/coldload"
)

// prefixScanError replaces a scan's advice to continue from a position, which a prefix read cannot follow.
type prefixScanError struct{ scan *coldload.ScanError }

func (e prefixScanError) Unwrap() error { return e.scan }

func (e prefixScanError) Error() string {
	if e.scan.Accepted() {
		return fmt.Sprintf("chain %s: %v: %s; read the streams one by one, or export them with --skip-expired", e.scan.Chain, e.scan.Kind, e.scan.Detail)
	}
	return fmt.Sprintf("chain %s: rows before seq %d were %v during the read; repeat the read", e.scan.Chain, e.scan.First, e.scan.Kind)
}

func withPrefixAdvice(err error) error {
	if scan, ok := errors.AsType[*coldload.ScanError](err); ok && scan.First != 0 {
		return prefixScanError{scan}
	}
	return err
}
