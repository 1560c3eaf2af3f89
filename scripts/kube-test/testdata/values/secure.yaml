holdFeatureLevel: 5
tls: {extraNames: [sett.example]}
