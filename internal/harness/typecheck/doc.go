// Command typecheck checks the types of packages and their tests without compiling them, which
// takes seconds instead of minutes. GOOS and GOARCH select the platform.
//
//	typecheck [GO_LIST_FLAG...] PACKAGE...
package main
