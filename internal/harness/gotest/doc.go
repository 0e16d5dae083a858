// Command gotest runs go test for the Makefile, through tools/gotest. It prints one line per package
// and the output of failed tests, and fails if no test ran.
//
//	gotest DIRECTORY RECORD_FILE [-long] GO_TEST_ARGUMENT...
//
// A long test is one that can reach a call of testing.Short, so that -short may skip or reduce it.
// -long runs only those, in full. A -short run and a -long run together are the whole suite.
//
// With NO_SKIPS=1 a skipped test is a failure, except for a long test in a -short run.
package main
