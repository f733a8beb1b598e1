package hostverify

// LabelsUnder is for tests that need brokertest, which imports this package.
var LabelsUnder = labelsUnder
