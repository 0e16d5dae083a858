package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// execFlag marks the call by which go test starts a test binary through this program.
// The -run flag of go test cannot name different tests for each package.
const execFlag = "-exec-selected"

// selectTests rewrites the arguments of go test so that it runs only the given tests, and returns
// those that are in the packages which the arguments name. The selection is stored in file.
func selectTests(dir, file string, tests testSet, args []string) (rewritten []string, selected testSet, err error) {
	var patterns, flags []string
	for _, arg := range args {
		if arg == "." || strings.HasPrefix(arg, "./") {
			patterns = append(patterns, arg)
		} else {
			flags = append(flags, arg)
		}
	}
	packages, err := listPackages(dir, patterns...)
	if err != nil {
		return nil, nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	rewritten, selected = []string{fmt.Sprintf(`-exec="%s" %s "%s"`, self, execFlag, file)}, testSet{}
	byDir := map[string][]string{}
	for _, p := range packages {
		if names := tests[p.ImportPath]; len(names) > 0 {
			rewritten = append(rewritten, p.ImportPath)
			selected[p.ImportPath], byDir[p.Dir] = names, names
		}
	}
	if len(selected) == 0 {
		return nil, nil, fmt.Errorf("no test in %v belongs to this tier or part", patterns)
	}
	text, err := json.Marshal(byDir)
	if err != nil {
		return nil, nil, err
	}
	return append(rewritten, flags...), selected, os.WriteFile(file, text, 0o644)
}

// execSelected replaces this process with a test binary that runs the tests selected for the current directory.
func execSelected(file string, command []string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var byDir map[string][]string
	if err := json.Unmarshal(text, &byDir); err != nil {
		return fmt.Errorf("reading %s: %w", file, err)
	}
	names := byDir[os.Getenv("PWD")] // go test sets it to the package's directory
	return syscall.Exec(command[0], append(command, "-test.run=^("+strings.Join(names, "|")+")$"), os.Environ())
}

// listedPackage holds the fields of go list -json that are used here.
type listedPackage struct {
	ImportPath, Name, Dir              string
	GoFiles, TestGoFiles, XTestGoFiles []string
}

func listPackages(dir string, patterns ...string) ([]listedPackage, error) {
	cmd := exec.Command("go", append([]string{"list", "-json=ImportPath,Name,Dir,GoFiles,TestGoFiles,XTestGoFiles"}, patterns...)...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %v: %w", patterns, err)
	}
	var packages []listedPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("reading the output of go list: %w", err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}
