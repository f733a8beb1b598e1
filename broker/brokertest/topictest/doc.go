// Package topictest checks that a rule names every topic that it reads when it calls policy.Chain's Spans or Versions.
// A rule that omits a topic skips revisions that matter, and ordinary tests rarely have a history that reveals this.
package topictest
