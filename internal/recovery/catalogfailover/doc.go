// Package catalogfailover changes the declaration that package lostcommits reads. It is separate
// because it needs the journal, which depends on that package.
package catalogfailover
