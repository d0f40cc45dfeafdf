// Prints the amount in a receipt, or why jose refuses it: receipt_test.mjs JWKS_URL RECEIPT DELAY_S

import { createRemoteJWKSet, jwtVerify } from 'jose';

const [keys, receipt, delay] = process.argv.slice(2);
const options = { audience: 'demo/order-refund/pay', currentDate: new Date(Date.now() + 1000 * Number(delay)) };
try {
  const { payload } = await jwtVerify(receipt, createRemoteJWKSet(new URL(keys)), options);
  console.log(payload.values.amount);
} catch (error) {
  console.log(error.code);
}
