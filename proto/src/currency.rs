//! What is known about currencies. Replicas decide with these tables, so a change needs a new feature level.

use crate::amount::minor_digits;

/// The codes of ISO 4217 that have a minor unit, with those that were withdrawn lately.
const ISO_CODES: &str = "AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BOV BRL BSD BTN BWP BYN BZD CAD \
    CDF CHE CHF CHW CLF CLP CNY COP COU CRC CUC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ GYD \
    HKD HNL HRK HTG HUF IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD MAD MDL MGA \
    MKD MMK MNT MOP MRU MUR MVR MWK MXN MXV MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG QAR RON RSD RUB RWF SAR \
    SBD SCR SDG SEK SGD SHP SLE SLL SOS SRD SSP STN SVC SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX USD USN UYI UYU UYW UZS \
    VED VES VND VUV WST XAF XCD XCG XOF XPF YER ZAR ZMW ZWG ZWL";

/// The currencies whose decimals are disputed. Stripe differs from ISO 4217 in ISK, MGA and UGX, and Adyen in CLP, CVE, IDR and ISK.
pub const DISPUTED: [&str; 6] = ["CLP", "CVE", "IDR", "ISK", "MGA", "UGX"];

/// Names of arguments that hold a currency, in lower case and without `_` or `-`.
const ARGUMENT_NAMES: [&str; 11] = [
    "currency",
    "currencycode",
    "currencyid",
    "currencyisocode",
    "isocurrencycode",
    "amountcurrency",
    "ccy",
    "valuta",
    "devise",
    "währung",
    "waehrung",
];

const NAME_BYTES_MAX: usize = 24;

/// Whether the text has the form of a currency's code. Some tools write `eur`.
pub fn is_code(text: &str) -> bool {
    text.len() == 3 && text.bytes().all(|letter| letter.is_ascii_alphabetic())
}

/// Whether a code in capitals is an ISO 4217 currency.
pub fn is_iso(code: &str) -> bool {
    is_code(code) && ISO_CODES.contains(code)
}

/// The decimals of the minor unit, if tools agree about them. `code` is in capitals.
pub fn agreed_decimals(code: &str) -> Option<u32> {
    (is_iso(code) && !DISPUTED.contains(&code)).then(|| minor_digits(code))
}

pub fn is_argument_name(name: &str) -> bool {
    let letters = || name.bytes().filter(|byte| !matches!(byte, b'_' | b'-')).map(|byte| byte.to_ascii_lowercase());
    name.len() <= NAME_BYTES_MAX && ARGUMENT_NAMES.iter().any(|known| letters().eq(known.bytes()))
}
