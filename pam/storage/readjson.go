package storage

import "pim-ssh/broker/statement"

// ReadJSON strictly decodes a file that PutJSON wrote. After an error, into may be partly filled.
func (s *AgentDir) ReadJSON(into any, parts ...string) error {
	data, err := s.Read(parts...)
	if err != nil {
		return err
	}
	return statement.DecodeStrict(data, into)
}
