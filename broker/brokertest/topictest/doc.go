// Package topictest checks that a rule names every topic that it reads when it calls policy.Chain's Spans or Versions.
// A rule that lacks one skips revisions that matter, and ordinary tests rarely have a history in which that shows.
package topictest
