package main

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
)

// go test starts the test binaries of a -long run through the running program, which here is this test.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == execFlag {
		main()
	}
	m.Run()
}

// module writes the files of a module, and returns its directory.
func module(t *testing.T, name string, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	files["go.mod"] = "module " + name + "\ngo 1.24\n"
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestFindLongTests(t *testing.T) {
	t.Parallel()
	g, err := readGraph(module(t, "m", map[string]string{
		"server/server.go": `package srv; import "testing"
			func Start(t testing.TB) { require(t) }
			func require(t testing.TB) { if testing.Short() { t.Skip() } }
			func Address() string { return "" }`,
		"a/a.go": `package a
			type hook interface{ call() }
			func callHook(h hook) { h.call() }
			func product(seeds int, c struct{ slow bool }) { _, _ = seeds, c.slow }`,
		"a/a_test.go": `package a; import ("fmt"; "testing"; "m/server"; other "m/server")
			var seeds = func() int { if testing.Short() { return 1 }; return 9 }
			var Exported = seeds
			type rig struct{}
			func (rig) slow() bool { return testing.Short() }
			func (rig) quick() {}
			type printed[T any] struct{}
			func (*printed[T]) String() string { return fmt.Sprint(seeds()) }
			func (rig) call() { seeds() }
			func TestHook(t *testing.T) { callHook(rig{}) }
			func TestProduct(t *testing.T) { _ = product }
			func TestDirect(t *testing.T) { if testing.Short() { t.Skip() } }
			func TestSubtest(t *testing.T) { t.Run("", func(t *testing.T) { srv.Start(t) }) }
			func TestRenamedImport(t *testing.T) { _ = other.Start }
			func TestVariable(t *testing.T) { seeds() }
			func TestMethod(t *testing.T) { rig{}.slow() }
			func TestInterface(t *testing.T) { fmt.Println(new(printed[int])) }
			func FuzzSeeds(f *testing.F) { seeds() }
			func BenchmarkNoTest(b *testing.B) { seeds() }
			func TestQuick(t *testing.T) { rig{}.quick(); srv.Address() }`,
		"a/x_test.go": `package a_test; import ("testing"; "m/a")
			func seeds() {}
			func TestExternal(t *testing.T) { a.Exported() }
			func TestSameNameOtherPackage(t *testing.T) { seeds() }`,
		"b/main_test.go": `package b_test; import ("flag"; "testing")
			func TestMain(m *testing.M) { flag.Parse(); if !testing.Short() { m.Run() } }`,
		"b/b_test.go": `package b; import "testing"; func TestAfterMain(t *testing.T) {}`,
	}))
	want := testSet{
		"m/a": {"FuzzSeeds", "TestDirect", "TestExternal", "TestHook", "TestInterface", "TestMethod", "TestRenamedImport", "TestSubtest", "TestVariable"},
		"m/b": {"TestAfterMain"},
	}
	if got := g.testsReaching(short); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v\nwant %v", got, err, want)
	}
}

func TestRun(t *testing.T) {
	if testing.Short() {
		t.Skip("links test binaries")
	}
	t.Parallel()
	const header = `package p; import ("os"; "testing"); var _ = os.Exit;`
	const marked = `package p; import ("testing"; "` + effortPackage + `");`
	dir := module(t, strings.TrimSuffix(effortPackage, "/effort"), map[string]string{
		"effort/effort.go":  `package effort; import "testing"; func Sweep(t testing.TB) { t.Skip("` + effort.SkipMessage + `") }; func Exhaustive() {}`,
		"parts/p_test.go":   marked + `func TestSweep(t *testing.T) { effort.Sweep(t) }; func TestLarge(t *testing.T) { effort.Exhaustive() }; func TestOther(t *testing.T) {}`,
		"nopart/n_test.go":  header + `func TestNoPart(t *testing.T) { t.Skip("` + effort.SkipMessage + `") }`,
		"a/a_test.go":       header + `func TestA(t *testing.T) { if testing.Short() { t.Skip() } }; func TestB(t *testing.T) {}`,
		"b/b_test.go":       header + `func TestB(t *testing.T) { if testing.Short() { t.Skip() } }; func TestA(t *testing.T) {}`,
		"skips/s_test.go":   header + `func TestSkips(t *testing.T) { t.Skip("no server") }`,
		"always/a_test.go":  header + `func TestAlways(t *testing.T) { t.Skip(testing.Short()) }`,
		"omitted/o_test.go": header + `func TestMain(*testing.M) { _ = testing.Short }; func TestOmitted(t *testing.T) {}`,
		"fails/f_test.go":   header + `func TestFails(t *testing.T) { t.Error("wrong row") }`,
		"exits/e_test.go":   header + `func TestExits(t *testing.T) { println("last words"); os.Exit(3) }`,
		"broken/b_test.go":  header + `func TestBroken(t *testing.T) { missing() }`,
	})
	for _, c := range []struct {
		args, prints    string
		noSkips, passes bool
	}{
		{"-short ./a ./b", "2 tests passed, 0 failed, 2 skipped", true, true},
		{"-long ./a ./b ./skips", "2 tests passed, 0 failed, 0 skipped", true, true},
		{"./parts", "2 tests passed, 0 failed, 1 skipped", true, true},
		{"-part=exhaustive ./parts ./a", "1 tests passed, 0 failed, 0 skipped", true, true},
		{"-part=typo ./parts", "", true, false},
		{"./nopart", "TestNoPart", true, false},
		{"-short ./skips", "no server", true, false},
		{"./skips", "no server", false, true},
		{"-long ./always", "TestAlways", true, false},
		{"-long ./a ./omitted", "1 tests passed", false, false},
		{"./a -run=None", "0 tests passed", false, false},
		{"./fails", "wrong row", false, false},
		{"./exits", "last words", false, false},
		{"./a ./broken", "undefined: missing", false, false},
	} {
		t.Run(c.args, func(t *testing.T) {
			var out bytes.Buffer
			err := job{dir: dir, record: filepath.Join(t.TempDir(), "record"), noSkips: c.noSkips, out: &out}.run(strings.Fields(c.args))
			if (err == nil) != c.passes || !strings.Contains(out.String(), c.prints) {
				t.Errorf("error %v, want passes=%v and %q in:\n%s", err, c.passes, c.prints, &out)
			}
		})
	}
}
