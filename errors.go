package strandline

import (
	"regexp"
	"strings"
)

// libraryError rewords an error of the code that the library shares with the CLI, so that it
// names Options instead of flags. errors.Is and errors.As see the original.
type libraryError struct {
	cause error
	dir   string // Options.Dir as the cause may name it
}

func (e *libraryError) Unwrap() error { return e.cause }

var flagPattern = regexp.MustCompile(`[ (]--[a-z-]+`)

func (e *libraryError) Error() string {
	const create = "create one by opening it without Options.ReadOnly"
	text := strings.NewReplacer(
		"with this --dir, run strandline", "on this directory, run strandline",
		"start one with strandline up --dir "+e.dir, create,
		"start one with strandline up or strandline writer", create,
		"start one with strandline up", create,
		", wait for its lease to end, or pass --steal", " or wait for its lease to end",
		"; pass --steal only if that writer has failed", "",
	).Replace(e.cause.Error())
	options := map[string]string{
		"--dir": "Options.Dir", "--store": "Options.Stores", "--catalog": "Options.Catalog", "--catalog-schema": "Options.CatalogSchema",
	}
	return flagPattern.ReplaceAllStringFunc(text, func(match string) string {
		if option, ok := options[match[1:]]; ok {
			return match[:1] + option
		}
		return match
	})
}
