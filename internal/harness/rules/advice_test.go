package rules

import (
	"go/scanner"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// advice matches an imperative "run X" after another clause, or a string that is only that
// advice. Other strings that start with "run" are help texts and labels.
var advice = regexp.MustCompile(`(?:[;:,.] |\(|\b(?:or|and|then) )[Rr]un:? ` + advised + `|^"run ` + advised + `(?:"| --| to | for )`)

const advised = "[`']?(?:strandline )?([a-z][a-z-]*)"

// notSubcommands are the English words and other programs that may follow "run".
var notSubcommands = strings.Fields("a an the this that it one only again dry as in on with without until strandline aws chmod go make")

// unknownAdvice returns what a file's strings tell users to run that is not a known command.
func unknownAdvice(source []byte, known []string) (unknown []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
		if kind != token.STRING {
			continue
		}
		for _, m := range advice.FindAllStringSubmatch(text, -1) {
			if name := m[1] + m[2]; !slices.Contains(known, name) && !slices.Contains(notSubcommands, name) {
				unknown = append(unknown, name)
			}
		}
	}
	return unknown
}

func TestMessagesAdviseRealCommands(t *testing.T) {
	known := subcommands(t)
	sample := []byte(`errors.New("corrupt; run fsck, then restore it or run no-such-command")`)
	if got := unknownAdvice(sample, known); !slices.Equal(got, []string{"no-such-command"}) {
		t.Fatalf("found %q in %s", got, sample)
	}
	for _, file := range goFiles(t) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, name := range unknownAdvice(read(t, file), known) {
			t.Errorf("%s tells users to run %q, which is not a subcommand", file, name)
		}
	}
}
