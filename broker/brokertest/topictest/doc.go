// Package topictest tests code that reads the policy history with Spans or Versions of policy.Chain. Such code names
// the parts of the policy that it depends on ("topics"), and revisions that changed none of them are skipped. If the
// code forgets a topic, it misses revisions that matter. Ordinary tests rarely have a history that reveals this.
package topictest
