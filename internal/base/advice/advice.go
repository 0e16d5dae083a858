package advice

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Term is a setting or a next step, in both wordings.
type Term struct{ Command, Library string }

func (t Term) String() string { return t.Command }

// The settings that the library has too.
var (
	Dir           = Term{"--dir", "Options.Dir"}
	Store         = Term{"--store", "Options.Stores"}
	Catalog       = Term{"--catalog", "Options.Catalog"}
	CatalogSchema = Term{"--catalog-schema", "Options.CatalogSchema"}
)

// Create is the step that creates a deployment, given the command that does.
func Create(command string) Term {
	return Term{"start one with " + command, "create one by opening it without Options.ReadOnly"}
}

type worded struct {
	error
	library string
}

func (e *worded) Unwrap() error { return e.error }

// With gives an error its wording for the library.
func With(err error, library string) error { return &worded{err, library} }

// Errorf is fmt.Errorf for arguments that include a Term, or an error made with one.
func Errorf(format string, args ...any) error {
	library := slices.Clone(args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case Term:
			library[i] = arg.Library
		case error:
			library[i] = errors.New(ForLibrary(arg))
		}
	}
	return With(fmt.Errorf(format, args...), fmt.Errorf(format, library...).Error())
}

// ForLibrary returns an error's text for the library. It omits what a wrapper other than Errorf
// added to an error with a Term, because that wrapper's text has the other wording.
func ForLibrary(err error) string {
	if _, ok := errors.AsType[*worded](err); !ok {
		return err.Error()
	}
	switch err := err.(type) { //nolint:errorlint // walks the tree one level at a time
	case *worded:
		return err.library
	case interface{ Unwrap() []error }:
		var lines []string
		for _, part := range err.Unwrap() {
			lines = append(lines, ForLibrary(part))
		}
		return strings.Join(lines, "\n")
	}
	return ForLibrary(errors.Unwrap(err))
}
