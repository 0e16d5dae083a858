package cli

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/server/telemetry"
)

// `make released-data` sets this flag in the release's own copy of this file.
var writeSurface = flag.String("write-surface", "", "write this build's interface to the file instead of checking it")

const moduleRoot = "../.."

// releases returns the commits that tools/released.mk lists, oldest first.
func releases(t *testing.T) []string {
	t.Helper()
	makefile, err := os.ReadFile(filepath.Join(moduleRoot, "tools", "released.mk"))
	if err != nil {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`(?m)^RELEASES := (\w.*)$`).FindSubmatch(makefile)
	if line == nil {
		t.Fatal("tools/released.mk does not set RELEASES")
	}
	return strings.Fields(string(line[1]))
}

// removedNames returns the lines of tools/removed.txt.
func removedNames(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(moduleRoot, "tools", "removed.txt"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(string(text), "\n")
}

// withoutRemoved drops the names that were removed on purpose from a released line. An entry
// "NAME beside OTHER" applies only to lines that also have OTHER.
func withoutRemoved(line string, removed []string) string {
	names := strings.Fields(line)
	for _, entry := range removed {
		name, other, limited := strings.Cut(entry, " beside ")
		if limited && !slices.Contains(names, other) {
			continue
		}
		names = slices.DeleteFunc(names, func(n string) bool { return n == name })
	}
	return strings.Join(names, " ")
}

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

// TestReleasedSurface checks that every command, flag, route, JSON field, error code, exit code,
// Kafka request version and metric of the newest release still exists. Additions pass.
func TestReleasedSurface(t *testing.T) {
	t.Parallel()
	var s surface
	s.addCommand((&app{streams: streams{out: io.Discard, err: io.Discard}}).root())
	s.addHTTP(t)
	s.addKafka(t)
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
	removed := removedNames(t)
	released, err := os.ReadFile(filepath.Join("testdata", "released", "surface.txt"))
	if err != nil || len(released) == 0 {
		t.Fatalf("read %d bytes of the released interface: %v; run make released-surface", len(released), err)
	}
	for line := range strings.Lines(string(released)) {
		if slices.Contains(removed, strings.TrimSpace(line)) {
			continue
		}
		if gone := s.lacks(withoutRemoved(line, removed)); gone != "" {
			t.Errorf("removed or changed since the newest release: %s\nreleased: %s", gone, line)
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

func TestRemovedNamesCanBeLimited(t *testing.T) {
	removed := []string{"a", "b beside c"}
	for line, want := range map[string]string{"json: a b": "json: b", "json: a b c": "json: c"} {
		if got := withoutRemoved(line, removed); got != want {
			t.Errorf("withoutRemoved(%q) = %q, want %q", line, got, want)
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
	specs := productFiles(t, "openapi.yaml")
	if len(specs) != 1 {
		t.Fatalf("want one OpenAPI document, found %q", specs)
	}
	doc, err := openapi3.NewLoader().LoadFromFile(specs[0])
	if err != nil {
		t.Fatal(err)
	}
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			var names []string
			for _, p := range slices.Concat(item.Parameters, op.Parameters) {
				names = append(names, schemaNames(p.Value.In+"="+p.Value.Name, p.Value.Schema)...)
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
			names = append(names, schemaNames(field, property)...)
		}
		s.add("schema "+name, names...)
	}
}

// addKafka lists the requests and versions that a running listener advertises.
func (s *surface) addKafka(t *testing.T) {
	t.Helper()
	address := testport.Address(t)
	startUp(t, t.TempDir(), "--kafka", address)
	c, err := kgo.NewClient(kgo.SeedBrokers(address))
	stopOnError(t, err)
	defer c.Close()
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), c)
	stopOnError(t, err)
	for _, api := range resp.ApiKeys {
		var versions []string
		for v := api.MinVersion; v <= api.MaxVersion; v++ {
			versions = append(versions, fmt.Sprint("v", v))
		}
		s.add("kafka "+kmsg.NameForKey(api.ApiKey), versions...)
	}
}

// schemaNames lists a parameter or field with its allowed values and nested fields. A referenced
// schema has a line of its own, but counts here too, so that an inline one can be given a name.
func schemaNames(name string, schema *openapi3.SchemaRef) []string {
	const maxDepth = 3 // schemas can be recursive
	names := []string{name}
	if schema == nil || strings.Count(name, ".") == maxDepth {
		return names
	}
	for _, value := range schema.Value.Enum {
		names = append(names, fmt.Sprint(name, "=", value))
	}
	for field, property := range schema.Value.Properties {
		names = append(names, schemaNames(name+"."+field, property)...)
	}
	return append(names, schemaNames(name, schema.Value.Items)...)
}

// notShipped are the directories of development tools, whose output may change.
var notShipped = []string{"tools", "internal/harness"}

// productFiles finds the product's files by the end of their name, in whichever package they are.
func productFiles(t *testing.T, suffix string) (paths []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(moduleRoot), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || path == ".":
			return err
		case d.IsDir() && (d.Name()[0] == '.' || d.Name() == "testdata" || slices.Contains(notShipped, path)):
			return fs.SkipDir
		case strings.HasSuffix(path, suffix) && !strings.HasSuffix(path, "_test.go"):
			paths = append(paths, filepath.Join(moduleRoot, path))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// addJSON lists the JSON fields of each struct, including those of embedded structs. It omits the
// struct's name and package, so that types can be renamed, moved and split.
func (s *surface) addJSON(t *testing.T) {
	t.Helper()
	var all []sourceStruct
	named := structIndex{}
	for _, path := range productFiles(t, ".go") {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		pkg := file.Name.Name
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.StructType:
				all = append(all, sourceStruct{pkg, node})
			case *ast.TypeSpec:
				if st, ok := node.Type.(*ast.StructType); ok {
					named[pkg+"."+node.Name.Name] = sourceStruct{pkg, st}
				}
			}
		}
	}
	for _, st := range all {
		subject := "json"
		if st.pkg == "client" { // its copies of the server's types would hide a removal there
			subject = "client json"
		}
		if names := named.jsonFields(st); len(names) > 0 {
			s.add(subject, names...)
		}
	}
}

type sourceStruct struct {
	pkg string
	*ast.StructType
}

// structIndex finds a struct by "package.Name".
type structIndex map[string]sourceStruct

func (x structIndex) jsonFields(st sourceStruct) (names []string) {
	for _, field := range st.Fields.List {
		var tag reflect.StructTag
		if field.Tag != nil {
			tag = reflect.StructTag(strings.Trim(field.Tag.Value, "`"))
		}
		switch name, _, _ := strings.Cut(tag.Get("json"), ","); {
		case name == "" && len(field.Names) == 0:
			typeName := strings.TrimPrefix(types.ExprString(field.Type), "*")
			if !strings.Contains(typeName, ".") {
				typeName = st.pkg + "." + typeName
			}
			if embedded, ok := x[typeName]; ok && embedded != st {
				names = append(names, x.jsonFields(embedded)...)
			}
		case name != "" && name != "-":
			names = append(names, name)
		}
	}
	return names
}
