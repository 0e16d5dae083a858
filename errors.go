package strandline

import "github.com/strandline/strandline/internal/base/advice"

// libraryError is an error of the code that the library shares with the command line. It names
// Options instead of flags.
type libraryError struct{ cause error }

func (e libraryError) Error() string { return advice.ForLibrary(e.cause) }
func (e libraryError) Unwrap() error { return e.cause }
