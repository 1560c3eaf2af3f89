secure: true
holdFeatureLevel: 4
tls: {extraNames: [sett.example]}
