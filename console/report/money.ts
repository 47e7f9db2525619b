/** Returns an amount as tuttictl prints it, with thousands separators: "1,025.48 EUR". */
export function formatMoney(amount: number | string, currency = ''): string {
  const digits = { minimumFractionDigits: 2, maximumFractionDigits: 2 };
  return `${Number(amount).toLocaleString('en', digits)} ${currency}`.trim();
}
