// Command gotest runs go test for the Makefile, through tools/gotest. It prints one line per package
// and the output of failed tests, and fails if no test ran.
//
//	gotest DIRECTORY RECORD_FILE [-long | -part=PART] GO_TEST_ARGUMENT...
//
// A long test is one that can reach a call of testing.Short, so that -short may skip or reduce it.
// -long runs only those, in full. -part runs the tests that can reach a part's function in package effort.
//
// With NO_SKIPS=1 a skipped test is a failure, unless a slower tier runs it: it is a long test in a
// -short run, or it is left to a part of the release check.
package main
