package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/telemetry"
)

// `make released-data` copies this file into the released source and runs it there,
// so it must not use helpers from other test files.
var writeSurface = flag.String("write-surface", "", "write this build's interface to the file instead of checking it")

// surface lists the names that users' programs depend on, as lines of "subject: name name".
type surface []string

func (s *surface) add(subject string, names ...string) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	*s = append(*s, strings.Join(append([]string{subject + ":"}, names...), " "))
}

// lacks returns the part of a released line that s no longer has, or "". Several lines may
// share a subject; the closest one counts.
func (s *surface) lacks(released string) string {
	subject, names, _ := strings.Cut(released, ":")
	closest := released
	for _, line := range *s {
		rest, ok := strings.CutPrefix(line, subject+":")
		if !ok {
			continue
		}
		have := strings.Fields(rest)
		gone := slices.DeleteFunc(strings.Fields(names), func(name string) bool { return slices.Contains(have, name) })
		if text := strings.Join(gone, " "); len(text) < len(closest) {
			closest = text
		}
	}
	return closest
}

// TestReleasedSurface checks that every released command, flag, route, JSON field, error code,
// exit code and metric still exists. Additions pass.
func TestReleasedSurface(t *testing.T) {
	var s surface
	s.addCommand((&app{streams: streams{out: io.Discard, err: io.Discard}}).root())
	s.addHTTP(t)
	s.addJSON(t)
	for _, group := range telemetry.Table() {
		for _, m := range group.Metrics {
			s.add(fmt.Sprint("metric ", m.Name, " ", m.Kind), m.Labels...)
		}
	}
	s.add("exit codes", strings.Fields(fmt.Sprintf("ok=%d failed=%d usage=%d damage=%d fenced=%d unavailable=%d not-owner=%d",
		exitOK, exitFailed, exitUsage, exitDamage, exitFenced, exitUnavailable, exitNotOwner))...)

	if *writeSurface != "" {
		slices.Sort(s)
		if err := os.WriteFile(*writeSurface, []byte(strings.Join(slices.Compact(s), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	released, err := os.ReadFile("testdata/released/surface.txt")
	if err != nil || len(released) == 0 {
		t.Fatalf("read %d bytes of the released interface: %v", len(released), err)
	}
	for line := range strings.Lines(string(released)) {
		if gone := s.lacks(line); gone != "" {
			t.Errorf("removed or changed since the release: %s\nreleased: %s", gone, line)
		}
	}
}

func TestSurfaceReportsRemovals(t *testing.T) {
	s := surface{"route GET /a:", "json: a b", "json: c d e"}
	for released, want := range map[string]string{
		"route GET /a:": "", "route GET /:": "route GET /:", "json: c e": "", "json: a c d": "a", "route GET /a: x": "x",
	} {
		if got := s.lacks(released); got != want {
			t.Errorf("lacks(%q) = %q, want %q", released, got, want)
		}
	}
}

func (s *surface) addCommand(cmd *cobra.Command) {
	names := slices.Clone(cmd.Aliases)
	visit := func(f *pflag.Flag) {
		names = append(names, "--"+f.Name+"="+f.Value.Type())
		if f.Shorthand != "" {
			names = append(names, "-"+f.Shorthand+"="+f.Name)
		}
	}
	cmd.LocalFlags().VisitAll(visit)
	cmd.InheritedFlags().VisitAll(visit)
	s.add("command "+cmd.CommandPath(), names...)
	for _, sub := range cmd.Commands() {
		s.addCommand(sub)
	}
}

// addHTTP reads parameters, fields and error codes from the OpenAPI document, which the
// httpapi tests validate against real requests and responses.
func (s *surface) addHTTP(t *testing.T) {
	t.Helper()
	for _, r := range httpapi.Routes() {
		s.add("route "+r.String(), "scope="+r.Scope)
	}
	doc, err := openapi3.NewLoader().LoadFromFile("../../internal/httpapi/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			var names []string
			for _, p := range slices.Concat(item.Parameters, op.Parameters) {
				names = append(names, p.Value.In+"="+p.Value.Name)
			}
			for status, response := range op.Responses.Map() {
				for header := range response.Value.Headers {
					names = append(names, status+"="+header)
				}
			}
			s.add("operation "+method+" "+path, names...)
		}
	}
	for name, schema := range doc.Components.Schemas {
		var names []string
		for field, property := range schema.Value.Properties {
			names = append(names, field)
			for _, value := range property.Value.Enum {
				names = append(names, fmt.Sprint(field, "=", value))
			}
		}
		s.add("schema "+name, names...)
	}
}

// jsonDirs hold the types that commands print with --json.
var jsonDirs = []string{
	"auditor", "catalog", "check", "cmd", "localtier", "objstore/doctor", "orphan", "segment",
	"internal/auditbench", "internal/catalogbench", "internal/node", "internal/storebench",
}

// addJSON lists the JSON fields of each struct. It omits the struct's name, so that types
// can be renamed and moved.
func (s *surface) addJSON(t *testing.T) {
	t.Helper()
	for _, dir := range jsonDirs {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for node := range ast.Preorder(file) {
				if st, ok := node.(*ast.StructType); ok {
					s.addStruct(st)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func (s *surface) addStruct(st *ast.StructType) {
	var names []string
	for _, field := range st.Fields.List {
		if field.Tag == nil {
			continue
		}
		tag := reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json")
		if name, _, _ := strings.Cut(tag, ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		s.add("json", names...)
	}
}
