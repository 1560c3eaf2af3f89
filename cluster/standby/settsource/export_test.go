package settsource

import "time"

func (s *Source) SetSilence(d time.Duration) { s.link.silence = d }
